package v1

import (
	"cmp"
	"time"

	"warren.io/warren/apis/meta"
)

// VolumeStandby keeps a copy of a volume on another node. The copy is asynchronous: what was written since it was
// made is lost with the volume's node.
type VolumeStandby struct {
	// Every is the interval between copies, like 1m; at least 10s.
	Every meta.Duration `json:"every,omitempty" project:"confined"`
	// Node keeps the copy. While it has the volume itself, the volume's former node does. Default: a node on which the
	// tasks of the volume can run.
	Node string `json:"node,omitempty" project:"confined"`
	// Failover is Manual or Automatic. Default Manual: the standby takes over on warrenctl volume promote.
	Failover FailoverMode `json:"failover,omitempty" project:"confined"`
	// MaxLoss is the longest period whose writes an automatic failover may lose. It is required for that, and at least
	// 30s longer than every.
	MaxLoss meta.Duration `json:"maxLoss,omitempty" project:"confined"`
	// LeaseDuration is how long writers go on without a renewal of their lease, from 6s to 20s. Default 20s.
	LeaseDuration meta.Duration `json:"leaseDuration,omitempty" project:"confined"`
}

// FailoverMode says who decides that a standby takes over.
type FailoverMode string

// The values of FailoverMode.
const (
	FailoverManual    FailoverMode = "Manual"
	FailoverAutomatic FailoverMode = "Automatic"
)

const (
	// StandbyLease is how long a writer of a volume with automatic failover goes on without a confirmation,
	// unless the volume asks for less.
	StandbyLease = 20 * time.Second
	// minStandbyLease lets a writer outlast the loss of a standby that is also the leader.
	minStandbyLease = 6 * time.Second

	minStandbyInterval = 10 * time.Second
	// minLossMargin covers the lease, during which a writer that is cut off still writes, and the time for a copy.
	minLossMargin = StandbyLease + 10*time.Second
)

// StandbyLeaseExpired is the message of a StandbyCopy by which a failover may begin before the volume's node is Down.
// Nodes of different releases compare it, so its words must stay.
const StandbyLeaseExpired = "the lease of the writers has expired"

// VolumeStandbyStatus is written by the scheduler, Copy and MissingImages by the standby, and Writer by the volume's
// node.
type VolumeStandbyStatus struct {
	// Node keeps the copy.
	Node string `json:"node,omitempty"`
	// Former is the previous standby, which keeps its last copy until node has a whole one.
	Former string `json:"former,omitempty"`
	// Turn grows whenever node, maxLoss or the volume's node changes.
	Turn int64 `json:"turn,omitempty"`
	// MaxLoss is that of the spec while the cluster can fail over by itself. Writers then need a lease.
	MaxLoss meta.Duration `json:"maxLoss,omitempty"`
	// Obstacle is why there is no standby, or why it could not take over as the spec asks.
	Obstacle string `json:"obstacle,omitempty"`
	// SilentSince is set while the standby is not Ready: copy is what it reported before.
	SilentSince time.Time `json:"silentSince,omitzero"`
	// Images are those of the tasks that use the volume. The standby keeps them.
	Images []string `json:"images,omitempty"`
	// MissingImages are those that the standby does not have yet.
	MissingImages []string `json:"missingImages,omitempty"`
	// Left is the spec.node that the volume has left for its standby. It does not return there unasked.
	Left string `json:"left,omitempty"`
	// Failover is the last time that a standby took over without the volume's node.
	Failover VolumeFailover `json:"failover,omitzero"`
	// Copy is what the standby has.
	Copy StandbyCopy `json:"copy,omitzero"`
	// Writer is what the volume's node guarantees.
	Writer StandbyWriter `json:"writer,omitzero"`
}

// StandbyCopy is the report of a standby. It does not change while copies arrive on time.
type StandbyCopy struct {
	// Turn is the status.standby.turn that the report is for.
	Turn int64 `json:"turn,omitempty"`
	// Within is set while copies arrive on time: the newest is never older than this.
	Within meta.Duration `json:"within,omitempty"`
	// Time is set otherwise: the copy has all that was written before it. Without both there is no copy.
	Time time.Time `json:"time,omitzero"`
	// Set is the same number for volumes whose copies are from one instant, or 0. Since 0.2.7.
	Set int64 `json:"set,omitempty"`
	// Outdated means that the volume's node has told the standby that it writes beyond maxLoss.
	Outdated bool `json:"outdated,omitempty"`
	// Message is why the last copy has failed.
	Message string `json:"message,omitempty"`
}

// StandbyWriter is the report of the volume's node for automatic failover.
type StandbyWriter struct {
	// Turn is the status.standby.turn in which the node lets nothing write the volume without a lease.
	Turn int64 `json:"turn,omitempty"`
	// Unleased are tasks that were started without a lease. Those of services are replaced.
	Unleased []string `json:"unleased,omitempty"`
	// Behind is set while the standby may lack more than maxLoss. It is another number each time, and negative
	// until the standby has copied the data that a restore or reset has put in place.
	Behind int64 `json:"behind,omitempty"`
	// Lost is the last status.standby.turn in which a snapshot took the place of lost data, unless the standby has kept
	// its copy in that turn. A copy from then or earlier is kept before it is brought up to date.
	Lost int64 `json:"lost,omitempty"`
	// Delegation is positive while the node takes leases only from the standby, which then knows when the last one ends.
	// It is another number each time, and is negated when the node turns to the managers again.
	Delegation int64 `json:"delegation,omitempty"`
}

// VolumeFailover records that a standby took over without the volume's node.
type VolumeFailover struct {
	// Turn is the move.turn of the failover. Data from before it is never overwritten or removed.
	Turn int64 `json:"turn,omitempty"`
	// From is the node that had the volume.
	From string `json:"from,omitempty"`
	// Time is when the standby took over.
	Time time.Time `json:"time,omitzero"`
	// CopyTime is the time of its copy. What was written later is only on the former node.
	CopyTime time.Time `json:"copyTime,omitzero"`
}

// CopyTime returns a time before which all writes are in the standby's copy. ok is false if no whole copy is known.
func (s *VolumeStandbyStatus) CopyTime(now time.Time) (t time.Time, ok bool) {
	switch {
	case s.Node == "" || s.Copy.Turn != s.Turn:
		return time.Time{}, false
	case s.Copy.Within == 0:
		return s.Copy.Time, !s.Copy.Time.IsZero()
	case !s.SilentSince.IsZero():
		now = s.SilentSince
	}
	return now.Add(-time.Duration(s.Copy.Within)), true
}

// OnTime reports whether the standby is known to get its copies as the spec asks.
func (s *VolumeStandbyStatus) OnTime() bool {
	isReporting := s.Node != "" && s.Copy.Turn == s.Turn && s.SilentSince.IsZero()
	return isReporting && s.Copy.Within != 0 && !s.PredatesRestore()
}

// Fenceable reports whether the writers of the volume stop by themselves when their lease is not renewed. The standby
// then lacks at most maxLoss.
func (s *VolumeStandbyStatus) Fenceable() bool {
	leased := s.MaxLoss != 0 && s.Writer.Turn == s.Turn
	return leased && s.Writer.Behind == 0 && !s.Copy.Outdated
}

// PredatesRestore reports whether the standby may still have data that a restore or reset has replaced.
func (s *VolumeStandbyStatus) PredatesRestore() bool { return s.Writer.Behind < 0 }

// Forced reports whether a move goes on without the node that has the data.
func (m *VolumeMove) Forced() bool { return m.Phase == MoveFailingOver || m.Phase == MovePromoting }

func (s *VolumeStandby) setDefaults() {
	if *s != (VolumeStandby{}) {
		s.Failover = cmp.Or(s.Failover, FailoverManual)
	}
}

func (s VolumeStandby) validate(p *meta.Problems, at string) {
	if s == (VolumeStandby{}) {
		return
	}
	if time.Duration(s.Every) < minStandbyInterval {
		p.Add(at+".every", "is required, and at least %s; like 1m", minStandbyInterval)
	}
	if why := meta.CheckName(s.Node); s.Node != "" && why != "" {
		p.Add(at+".node", "%s", why)
	}
	least := time.Duration(s.Every) + minLossMargin
	switch s.Failover {
	case FailoverAutomatic:
		if time.Duration(s.MaxLoss) < least {
			p.Add(at+".maxLoss", "is required with failover: Automatic, and at least %s: every, and %s for a copy "+
				"and for a writer that is cut off to stop", least, minLossMargin)
		}
		if d := time.Duration(s.LeaseDuration); d != 0 && (d < minStandbyLease || d > StandbyLease) {
			p.Add(at+".leaseDuration", "%s is out of range; %s to %s are allowed", d, minStandbyLease, StandbyLease)
		}
	case FailoverManual:
		if s.LeaseDuration != 0 {
			p.Add(at+".leaseDuration", "only has an effect with failover: Automatic; add that, or leave it out")
		}
		if s.MaxLoss != 0 {
			p.Add(at+".maxLoss", "only has an effect with failover: Automatic; add that, or leave it out")
		}
	default:
		p.Add(at+".failover", "%s", notAllowed(string(s.Failover), []string{string(FailoverManual), string(FailoverAutomatic)}))
	}
}

// standbyAge returns the age of the standby's copy for a table.
func standbyAge(v *Volume, now time.Time) string {
	s := &v.Status.Standby
	at, ok := s.CopyTime(now)
	switch {
	case v.Spec.Standby.Every == 0 || v.Spec.PerSlot:
		return "-"
	case s.Node == "":
		return "none"
	case !ok:
		return s.Node + " (no copy)"
	case s.PredatesRestore():
		return s.Node + " (outdated)"
	case s.OnTime():
		return s.Node + " (<" + s.Copy.Within.String() + ")"
	}
	return s.Node + " (" + Age(at, now) + ")"
}
