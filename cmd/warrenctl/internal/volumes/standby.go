package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

// StandbyFacts describes the standby of a volume, and its last failover.
func StandbyFacts(v *v1.Volume, now time.Time) [][2]string {
	spec, st := v.Spec.Standby, &v.Status.Standby
	last := [2]string{"last failover", ctl.When(!st.Failover.Time.IsZero(), health.DescribeFailover(st.Failover))}
	if spec.Every == 0 {
		return [][2]string{last}
	}
	standby, failover := "every "+spec.Every.String(), "manual"
	if spec.Failover == v1.FailoverAutomatic {
		failover = "automatic, losing at most " + spec.MaxLoss.String()
		failover += ctl.When(spec.LeaseDuration != 0, ", with a lease of "+spec.LeaseDuration.String())
	}
	if st.Node == "" {
		standby += ctl.When(!v.Spec.PerSlot, "; "+cmp.Or(st.Obstacle, "no node yet"))
		return [][2]string{{"standby", standby}, {"failover", failover}, last}
	}
	standby += fmt.Sprintf(" to node %s, which has %s", st.Node, why.DescribeCopy(v, now))
	standby += ctl.When(st.Copy.Turn == st.Turn && st.Copy.Message != "", "; failing: "+st.Copy.Message)
	if st.Obstacle != "" {
		failover += "; not possible now: " + st.Obstacle
	} else if spec.Failover == v1.FailoverAutomatic && !health.CanFailOver(v) {
		failover += "; not possible now"
	}
	missing := strings.Join(st.MissingImages, ", ")
	return [][2]string{{"standby", standby}, {"standby lacks", missing}, {"failover", failover}, last}
}

// specAsksForMove reports whether spec.node pulls a volume away from where it is.
func specAsksForMove(v *v1.Volume) bool {
	wanted := v.Spec.Node
	return wanted != "" && wanted != v.Status.Node && wanted != v.Status.Standby.Left
}

// specHolds reports whether spec.node has to change for a volume to move to a node and stay there. A volume changes
// places with its standby regardless of that field.
func specHolds(v *v1.Volume, to string) bool {
	st := &v.Status.Standby
	switch {
	case v.Spec.Node == "":
		return false
	case specAsksForMove(v), st.Node == "" && st.Left == "":
		return true
	}
	return to != st.Node && to != v.Status.Node && to != v.Spec.Node
}

// noteNewerStandby warns before a restore if the standby has newer data than the backup.
func noteNewerStandby(p *ctl.Program, v *v1.Volume, backedUp time.Time) {
	if copied, ok := v.Status.Standby.CopyTime(p.Now()); ok && copied.After(backedUp) {
		p.Note("warning: the standby, node %s, has %s, which is newer than the backup; "+
			"to continue from that copy instead, interrupt this and run: warrenctl volume promote %s",
			v.Status.Standby.Node, why.DescribeCopy(v, p.Now()), v.Metadata.Name)
	}
}
