// Package standby has the rules by which the node with a volume, the primary, and the node with its copy agree on who
// may write. It does no I/O and reads no clock, so that the simulation runs the same rules as a real node.
//
// Times of type time.Duration are those of a clock that is never set and counts while the machine sleeps.
package standby

import (
	"cmp"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Terms are the leader's newest decision that a primary has heard of. They are on its disk, since its view of the
// cluster may be older after a power cut, and a former standby would then renew leases that the present one waits out.
type Terms struct {
	Turn    int64         `json:"turn"`
	Node    string        `json:"node,omitempty"`
	MaxLoss time.Duration `json:"maxLoss,omitempty"`
	// Excuse is the Behind that is on record elsewhere, so that nothing fails over until this node withdraws it.
	Excuse int64 `json:"excuse,omitempty"`
	// Replaced means that the standby is not known to have copied the data since a restore or reset.
	Replaced bool `json:"replaced,omitempty"`
}

// Leased reports whether writers need a lease.
func (t Terms) Leased() bool { return t.MaxLoss != 0 }

// Verdict is an answer to a Request.
type Verdict string

// The values of Verdict.
const (
	Unknown Verdict = "" // also when there is no answer
	Granted Verdict = "granted"
	Refused Verdict = "refused"
)

// Request asks for one more lease.
type Request struct {
	// Turn is that of the primary's terms.
	Turn int64 `json:"turn"`
	// Behind is set if the lease lets a writer go beyond maxLoss. Only somebody who has recorded that may grant it.
	// It is negative while Terms.Replaced is set.
	Behind int64 `json:"behind,omitempty"`
}

// Primary is the part of the node that has the data.
type Primary struct {
	Terms Terms
	// Save puts new terms on disk.
	Save func(Terms) error
	// Token returns a positive number that it has not returned before, also before a restart.
	Token func() int64

	hasCopy  bool          // the standby has acknowledged a copy under these terms
	copiedAt time.Duration // that copy has all that was written before
	behind   int64

	replacing  bool
	replacedAt time.Duration // earlier copies are of other data
}

// Accept takes the terms of a view of the cluster, if they are newer.
func (p *Primary) Accept(s host.Standby) error {
	if s.Turn <= p.Terms.Turn {
		return nil
	}
	terms := Terms{Turn: s.Turn, Node: s.Node, MaxLoss: s.MaxLoss}
	hasSameData := s.Failover <= p.Terms.Turn
	terms.Replaced = p.Terms.Replaced && hasSameData && s.Node != ""
	if err := p.setTerms(terms); err != nil {
		return err
	}
	p.hasCopy = false
	return nil
}

// setExcuse reports whether the excuse is as asked for, also after a power cut.
func (p *Primary) setExcuse(behind int64) bool {
	terms := p.Terms
	terms.Excuse = behind
	return p.setTerms(terms) == nil
}

func (p *Primary) setTerms(terms Terms) error {
	if terms == p.Terms {
		return nil
	}
	if err := p.Save(terms); err != nil {
		return err
	}
	p.Terms = terms
	return nil
}

// SetReplaced puts Terms.Replaced on disk.
func (p *Primary) SetReplaced(is bool) error {
	terms := p.Terms
	terms.Replaced = is
	return p.setTerms(terms)
}

// BeginReplace outdates the standby's copy, and all that are made until EndReplace. It comes before the data changes,
// so that no crash leaves new data with a copy that counts as current.
func (p *Primary) BeginReplace() error {
	if err := p.SetReplaced(p.Terms.Node != ""); err != nil {
		return err
	}
	p.replacing, p.hasCopy, p.behind = true, false, p.Token()
	return nil
}

// EndReplace lets copies count again.
func (p *Primary) EndReplace(now time.Duration) { p.replacing, p.replacedAt = false, now }

// IsOfReplacedData reports whether a copy of some time may lack the last restore or reset.
func (p *Primary) IsOfReplacedData(at time.Duration) bool { return p.replacing || at < p.replacedAt }

// announced returns Behind as others get it. Its sign carries Terms.Replaced, because managers and standbys of 0.2.2
// hold back a failover for any number, but would drop another field.
func (p *Primary) announced() int64 {
	p.behind = cmp.Or(p.behind, p.Terms.Excuse)
	switch {
	case p.Terms.Replaced:
		if p.behind == 0 {
			p.behind = p.Token()
		}
		return -p.behind
	case p.Terms.Leased():
		return p.behind
	}
	return 0
}

// covered reports whether a failover would lose at most maxLoss of a writer that gets a lease now.
func (p *Primary) covered(now time.Duration) bool {
	return p.hasCopy && now+v1.StandbyLease <= p.copiedAt+p.Terms.MaxLoss
}

// Request returns what to ask for a lease that begins now or earlier.
func (p *Primary) Request(now time.Duration) Request {
	if !p.Terms.Leased() {
		return Request{Turn: p.Terms.Turn, Behind: p.announced()}
	}
	p.behind = cmp.Or(p.behind, p.Terms.Excuse)
	if p.behind == 0 && !p.covered(now) {
		p.behind = p.Token()
	}
	return Request{Turn: p.Terms.Turn, Behind: p.announced()}
}

// Decide reports whether a writer gets the lease that was asked for.
func (p *Primary) Decide(r Request, verdict Verdict) bool {
	if verdict == Refused {
		p.setExcuse(0)
		return false
	}
	stillBehind := r.Behind != 0 && r.Behind == p.announced() && r.Turn == p.Terms.Turn
	if verdict == Granted && stillBehind {
		p.setExcuse(p.behind)
	}
	return verdict == Granted || p.Excused() || !p.Terms.Leased()
}

// Copied notes that the standby of a turn has all that was written before a time. It reports whether the standby has
// caught up, so that it may fail over again.
func (p *Primary) Copied(turn int64, at, now time.Duration) bool {
	if turn != p.Terms.Turn || p.IsOfReplacedData(at) || p.SetReplaced(false) != nil {
		return false
	}
	p.hasCopy, p.copiedAt = true, at
	if p.Terms.Leased() && !p.covered(now) {
		return false
	}
	if !p.setExcuse(0) {
		return false
	}
	p.behind = 0
	return true
}

// Excused reports whether writers go on without a confirmation, since it is on record that nothing may fail over.
func (p *Primary) Excused() bool { return p.Terms.Excuse != 0 }

// CaughtUp reports whether the standby is known to lack at most maxLoss.
func (p *Primary) CaughtUp() bool { return p.hasCopy && p.behind == 0 }

// Report returns status.standby.writer. If checked is set, unleased are the tasks that write without a lease, as found
// after the view was accepted.
func (p *Primary) Report(view host.Standby, now time.Duration, unleased []string, checked bool) v1.StandbyWriter {
	w := v1.StandbyWriter{Turn: p.Terms.Turn, Behind: p.announced()}
	if !p.Terms.Leased() {
		return w
	}
	if view.WriterTurn != p.Terms.Turn {
		if w.Unleased = unleased; !checked || len(unleased) > 0 {
			w.Turn = 0
		}
		p.Request(now) // nothing has limited what was written so far
	}
	w.Behind = p.announced()
	if w.Behind == 0 && !p.hasCopy {
		w.Behind = view.Behind // what an earlier process has said holds until there is a copy
	}
	return w
}

// Confirm returns the verdict of the managers, given the volume as a majority has it now, or nil if it is gone.
func Confirm(v *v1.Volume, id, node string, r Request) Verdict {
	switch {
	case v == nil || v1.DataID(v.Metadata.Name, v.Metadata.UID) != id:
		return Refused
	case v.Status.Node != node || v.Status.Move.Forced():
		return Refused
	case r.Behind != 0 && r.Behind != v.Status.Standby.Writer.Behind:
		return Unknown
	}
	return Granted
}
