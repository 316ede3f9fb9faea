package why

import (
	"fmt"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// DescribeCopy says what the standby of a volume has, as the object of a sentence.
func DescribeCopy(x *v1.Volume, now time.Time) string {
	st := &x.Status.Standby
	at, hasCopy := st.CopyTime(now)
	switch {
	case !hasCopy:
		return "no copy yet"
	case st.PredatesRestore():
		return fmt.Sprintf("a copy from %s that may lack the last restore or reset", timestamp(at))
	case st.OnTime():
		return fmt.Sprintf("a copy that is at most %s old", st.Copy.Within)
	}
	return fmt.Sprintf("a copy from %s (%s ago)", timestamp(at), v1.Age(at, now))
}

// addStandby adds what the cause does not say about the standby of a volume.
func (s *explainer) addStandby(x *v1.Volume) {
	st := &x.Status.Standby
	if f := st.Failover; !f.Time.IsZero() {
		s.addUntold(health.DescribeFailover(f))
	}
	for _, n := range health.ObjectsOf[v1.Node](&s.Input) {
		for _, kept := range n.Status.Kept {
			if of, _ := v1.ParseDataID(kept.ID); of == x.Metadata.Name+"-diverged" {
				s.addDetail("node %s keeps what it had before a failover or restore as %s", n.Metadata.Name, kept.ID)
			}
		}
	}
	if st.Former != "" && st.Node != "" {
		s.addDetail("its former standby, node %s, keeps what it has until the next one has a whole copy", st.Former)
	}
	if x.Spec.Standby.Every > 0 {
		for _, d := range health.LocalDataBeside(s.Input, x) {
			s.addDetail("%s", d.Describe("does not reach the standby"))
		}
	}
	if s.addPromotion(x) {
		return
	}
	a := s.AssessStandby(x)
	s.addUntold(a.Message)
	if _, hasCopy := st.CopyTime(s.Now); hasCopy {
		s.addDetail("its standby, node %s, has %s", st.Node, DescribeCopy(x, s.Now))
	}
	if a.Health == health.Degraded {
		s.addCommand("warrenctl help standby")
	}
}

// addPromotion names the standby as the way out for a volume whose data is unavailable, and reports whether it is one.
func (s *explainer) addPromotion(x *v1.Volume) bool {
	name, st := x.Metadata.Name, &x.Status.Standby
	if _, hasCopy := st.CopyTime(s.Now); !hasCopy || health.DataUnavailable(s.Input, x) == "" {
		return false
	}
	s.addDetail("the standby of volume %s, node %s, has %s", name, st.Node, DescribeCopy(x, s.Now))
	switch {
	case !st.SilentSince.IsZero():
		s.addDetail("node %s cannot take over until it is Ready", st.Node)
		return true
	case x.Status.Move.Forced():
		s.addDetail("%s", DescribeTakeover(x))
		return true
	case health.CanFailOver(x):
		s.addDetail("node %s takes over by itself if node %s goes down", st.Node, x.Status.Node)
	case st.PredatesRestore():
		s.addDetail("it does not take over by itself: that could bring back the data that was replaced")
	case len(st.MissingImages) > 0:
		s.addDetail("it lacks these images: %s", strings.Join(st.MissingImages, ", "))
	case st.Obstacle != "":
		s.addDetail("it does not take over by itself: %s", st.Obstacle)
	case x.Spec.Standby.Failover == v1.FailoverAutomatic:
		s.addDetail("it does not take over by itself: tasks on node %s may still write, or the copy may lack more "+
			"than the maxLoss of %s", x.Status.Node, x.Spec.Standby.MaxLoss)
	}
	s.addCommand("warrenctl volume promote %s   # says what is lost, and asks", name)
	s.remedies = len(s.Try)
	return true
}

// DescribeTakeover says what a failover or promotion that has begun is waiting for.
func DescribeTakeover(x *v1.Volume) string {
	to := x.Status.Move.To
	if x.Status.Standby.Fenceable() {
		return fmt.Sprintf("node %s takes over when the lease of node %s has expired", to, x.Status.Node)
	}
	return fmt.Sprintf("node %s is taking over from node %s", to, x.Status.Node)
}
