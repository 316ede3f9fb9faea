// Package standby has the rules by which the node with a volume, the primary, and the node with its copy agree on who
// may write. It does no I/O and reads no clock, so that the simulation runs the same rules as a real node.
//
// Times of type time.Duration are those of a clock that is never set and counts while the machine sleeps.
package standby

import (
	"cmp"
	"slices"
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
	// Lost is set with Replaced if the replaced data is only left in the standby's copy. It is another number each time.
	Lost int64 `json:"lost,omitempty"`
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
	// Deferred means that the managers have no objection, but only the standby can grant the lease.
	Deferred Verdict = "deferred"
)

// Request asks for one more lease.
type Request struct {
	// Turn is that of the primary's terms.
	Turn int64 `json:"turn"`
	// Behind is set if the lease lets a writer go beyond maxLoss. Only somebody who has recorded that may grant it.
	// It is negative while Terms.Replaced is set.
	Behind int64 `json:"behind,omitempty"`
	// Lease is the length of a lease under a delegation. All others last v1.StandbyLease.
	Lease time.Duration `json:"lease,omitempty"`
	// Delegation is that of the primary when it asks.
	Delegation int64 `json:"-"`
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
	onRecord int64 // the Behind in the status, unless that is one of restores
	handover handover

	delegation delegation

	restores   []int64 // the numbers of those since the last copy, including aborted ones
	replacing  bool
	replacedAt time.Duration // earlier copies are of other data
}

// handover is the last pass of a switchover to this node.
type handover struct {
	from string
	turn int64 // of the move
	at   time.Duration
}

// Received notes a round that this node has completed as the standby. After the last pass of a switchover both nodes
// have the same data, so the new standby is not behind, although it has not fetched anything yet.
func (p *Primary) Received(r Round, now time.Duration) {
	if r.Volume.Move == host.MoveFinish {
		p.handover = handover{r.Volume.From, r.Volume.Turn, now}
	}
}

// Accept takes the terms of a view of the cluster, if they are newer.
func (p *Primary) Accept(v host.Volume) error {
	s := v.Standby
	if s.Turn <= p.Terms.Turn {
		return nil
	}
	terms := Terms{Turn: s.Turn, Node: s.Node, MaxLoss: s.MaxLoss}
	switchedOver := s.Node != "" && s.Node == p.handover.from && v.Turn == p.handover.turn+1
	hasSameData := s.Failover <= p.Terms.Turn && !switchedOver
	if hasSameData && s.Node != "" {
		terms.Replaced = p.Terms.Replaced
		if isOnRecord := s.Lost == p.Terms.Turn; !isOnRecord {
			terms.Lost = p.Terms.Lost
		}
	}
	if err := p.setTerms(terms); err != nil {
		return err
	}
	p.hasCopy, p.delegation.number = switchedOver, 0
	if switchedOver {
		p.copiedAt, p.behind = p.handover.at, 0
	}
	p.handover = handover{}
	return nil
}

// NeedsLease reports whether a writer has to hold a lease. The first one starts before there are terms. Without a
// lease it would be replaced as soon as they arrive, while a database may still be creating its files.
func (p *Primary) NeedsLease(view host.Standby) bool {
	awaitsTerms := p.Terms.Turn == 0 && view.AwaitsLeases
	isAboutToAccept := view.Turn > p.Terms.Turn && view.MaxLoss != 0
	return p.Terms.Leased() || awaitsTerms || isAboutToAccept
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

func (p *Primary) setReplaced(is bool, lost int64) error {
	terms := p.Terms
	terms.Replaced, terms.Lost = is, lost
	return p.setTerms(terms)
}

// BeginReplace outdates the standby's copy, and all that are made until EndReplace. It comes before the data changes,
// so that no crash leaves new data with a copy that counts as current. With keepCopy the standby puts its copy aside.
func (p *Primary) BeginReplace(keepCopy bool) error {
	token, lost := p.Token(), p.Terms.Lost
	if keepCopy && p.Terms.Node != "" {
		lost = token
	}
	if err := p.setReplaced(p.Terms.Node != "", lost); err != nil {
		return err
	}
	p.replacing, p.restores = true, append(p.restores, token)
	return nil
}

// AbortReplace takes back a BeginReplace after which the data has not changed, given the terms from before it. It needs
// no further copy, which a node that has lost its data could not give.
func (p *Primary) AbortReplace(before Terms) error {
	return p.setReplaced(before.Replaced, before.Lost)
}

// EndReplace lets copies count again.
func (p *Primary) EndReplace(now time.Duration) { p.replacing, p.replacedAt = false, now }

// IsOfReplacedData reports whether a copy of some time may lack the last restore or reset.
func (p *Primary) IsOfReplacedData(at time.Duration) bool { return p.replacing || at < p.replacedAt }

// announced returns Behind as others get it. Its sign carries Terms.Replaced: any number holds back a failover.
func (p *Primary) announced() int64 {
	p.behind = cmp.Or(p.behind, p.Terms.Excuse)
	switch {
	case p.Terms.Replaced:
		if len(p.restores) == 0 {
			p.restores = []int64{p.Token()}
		}
		return -p.restores[len(p.restores)-1]
	case p.Terms.Leased():
		return p.behind
	}
	return 0
}

// covered reports whether a failover would lose at most maxLoss of a writer that gets a lease now.
func (p *Primary) covered(now time.Duration) bool {
	return p.hasCopy && now+v1.StandbyLease <= p.copiedAt+p.Terms.MaxLoss
}

// Announcement returns a request that only puts Behind on record. No writer may get a lease from it.
func (p *Primary) Announcement() Request { return Request{Turn: p.Terms.Turn, Behind: p.announced()} }

// Request returns what to ask for a lease that begins now or earlier.
func (p *Primary) Request(now time.Duration) Request {
	if !p.Terms.Leased() {
		return p.Announcement()
	}
	p.behind = cmp.Or(p.behind, p.Terms.Excuse)
	if p.behind == 0 && !p.covered(now) {
		p.behind = p.Token()
	}
	r := p.Announcement()
	r.Delegation = p.Delegation(now)
	if r.Delegation > 0 {
		r.Lease = p.delegation.lease
	}
	return r
}

// Decide reports whether a writer gets the lease that was asked for.
func (p *Primary) Decide(r Request, verdict Verdict) bool {
	if verdict == Refused {
		p.setExcuse(0)
		return false
	}
	stillBehind := r.Behind != 0 && r.Behind == p.announced() && r.Turn == p.Terms.Turn
	if verdict == Granted && stillBehind {
		p.setExcuse(max(r.Behind, -r.Behind))
	}
	return verdict == Granted || p.Excused() || !p.Terms.Leased()
}

// Copied notes that the standby of a turn has all that was written before a time. It reports whether the standby has
// caught up, so that it may fail over again.
func (p *Primary) Copied(turn int64, at, now time.Duration) bool {
	if turn != p.Terms.Turn || p.IsOfReplacedData(at) || p.setReplaced(false, 0) != nil {
		return false
	}
	p.hasCopy, p.copiedAt, p.restores = true, at, nil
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
func (p *Primary) CaughtUp() bool { return p.hasCopy && p.behind == 0 && !p.Terms.Replaced }

// Report returns status.standby.writer. If checked is set, unleased are the tasks that write without a lease, as found
// after the view was accepted.
func (p *Primary) Report(view host.Standby, now time.Duration, unleased []string, checked bool) v1.StandbyWriter {
	p.delegation.lease, p.delegation.every = view.Lease, view.Every
	if view.Lease == 0 { // writers need no lease
		p.delegation.number = 0
	}
	if !slices.Contains(p.restores, -view.Behind) {
		p.onRecord = view.Behind
	}
	if p.inheritsRestore(view) && p.setReplaced(true, p.Terms.Lost) != nil {
		return v1.StandbyWriter{Turn: view.WriterTurn, Behind: view.Behind, Lost: view.Lost}
	}
	w := v1.StandbyWriter{Turn: p.Terms.Turn, Behind: p.announced(), Lost: p.lostTurn(view)}
	if !p.Terms.Leased() {
		return w
	}
	if view.WriterTurn != p.Terms.Turn {
		if w.Unleased = unleased; !checked || len(unleased) > 0 {
			w.Turn = 0
		}
		p.Request(now) // nothing has limited what was written so far
	}
	w.Behind, w.Delegation = p.announced(), p.Delegation(now)
	if w.Behind == 0 && !p.hasCopy {
		w.Behind = p.onRecord // what an earlier process has said holds until there is a copy
	}
	return w
}

// lostTurn returns status.standby.writer.lost. The terms end with their turn, but a standby may be away for longer.
func (p *Primary) lostTurn(view host.Standby) int64 {
	switch {
	case p.Terms.Lost != 0:
		return p.Terms.Turn
	case view.Lost == p.Terms.Turn: // the standby has kept its copy, or the restore was aborted
		return 0
	}
	return view.Lost
}

// inheritsRestore reports whether the data has moved here with a restore that the standby has not copied.
func (p *Primary) inheritsRestore(view host.Standby) bool {
	isFirstReport := view.Turn == p.Terms.Turn && view.WriterTurn < view.Turn
	hasSameData := view.Failover <= view.WriterTurn
	return p.onRecord < 0 && isFirstReport && hasSameData && !p.hasCopy && view.Node != ""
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
	case r.Behind == 0 && isLeftToStandby(r, v.Status.Standby.Writer):
		return Deferred
	}
	return Granted
}
