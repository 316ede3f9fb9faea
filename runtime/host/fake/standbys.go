package fake

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/standby"
)

// replication is the part of a machine in the standby of a volume. It follows the rules of a real node.
type replication struct {
	// These survive a restart.
	terms    standby.Terms
	outdated bool
	tokens   int64

	primary  *standby.Primary
	follower *standby.Follower
	view     host.Volume
	round    *standby.Round
	partners []*volumeData // all that take part in the round, by their IDs
	began    time.Time     // the round
	sentAt   time.Duration // by the clock of the primary
	wakeAt   time.Time
}

var errNoAnswer = errors.New("the other node does not answer")

func (m *Machine) uptime() time.Duration { return time.Duration(m.Now().UnixNano()) }

func (r *replication) restart() {
	r.primary, r.follower, r.round, r.wakeAt = nil, nil, nil, time.Time{}
}

func (r *replication) asPrimary() *standby.Primary {
	if r.primary == nil {
		r.primary = &standby.Primary{
			Terms: r.terms,
			Save:  func(t standby.Terms) error { r.terms = t; return nil },
			Token: func() int64 { r.tokens++; return r.terms.Turn<<16 + r.tokens },
		}
	}
	return r.primary
}

// reportPrimary returns the report of the machine that has the data.
func (s *disks) reportPrimary(v host.Volume, d *volumeData) *host.StandbyState {
	p := d.asPrimary()
	_ = p.Accept(v) // its disk never fails
	if p.Terms.Turn == 0 {
		return nil
	}
	var unleased []string
	checked := true
	for _, name := range s.machine.Names() {
		b := s.machine.containers[name]
		switch {
		case !b.mayWrite(v.ID()) || slices.Contains(b.leasedVolumes, v.ID()):
		case b.Phase == host.Creating: // it may be about to get its lease
			checked = false
		default:
			unleased = append(unleased, cmp.Or(b.Within, name))
		}
	}
	state := &host.StandbyState{Writer: p.Report(v.Standby, s.machine.uptime(), unleased, checked)}
	if state.Writer.Turn == 0 {
		state.Again = time.Second
	}
	return state
}

func (b *container) mayWrite(id string) bool {
	hasProcess := b.Phase == host.Creating || b.Phase == host.Running || b.Phase == host.Stopping && b.PID != 0
	return hasProcess && slices.ContainsFunc(b.volumes, func(v mount) bool { return v.writes && v.ID() == id })
}

// Write has every process write to its volumes.
func (m *Machine) Write() {
	for _, name := range m.Names() {
		if b := m.containers[name]; b.PID != 0 {
			m.write(b)
		}
	}
}

// admitWriter decides which volumes of a container need a lease.
func (s *disks) admitWriter(b *container) {
	b.leasedVolumes = nil
	for _, v := range b.volumes {
		p := s.volume(v.ID()).asPrimary()
		_ = p.Accept(v.Volume) // its disk never fails
		if v.writes && p.NeedsLease(v.Standby) {
			b.leasedVolumes = append(b.leasedVolumes, v.ID())
		}
	}
}

// confirmWriter asks the managers and the standby for a lease, and returns its length.
func (s *disks) confirmWriter(id string) (_ time.Duration, ok bool) {
	m, p := s.machine, s.volume(id).asPrimary()
	if !p.Terms.Leased() {
		return v1.StandbyLease, true
	}
	r := p.Request(m.uptime())
	if r.Behind != 0 && !p.Excused() {
		s.hasNews = true
	}
	verdict := standby.Unknown
	name, _ := v1.ParseDataID(id)
	if v, ok := m.ReadVolume(name); ok {
		verdict = standby.Confirm(v, id, m.Name, r)
	}
	switch {
	case verdict == standby.Unknown, verdict == standby.Deferred:
		verdict = s.renewAtStandby(id, r)
	case verdict == standby.Granted && p.WantsToDelegate(m.uptime()):
		s.renewAtStandby(id, r)
	}
	return r.Duration(), p.Decide(r, verdict)
}

func (s *disks) renewAtStandby(id string, r standby.Request) (verdict standby.Verdict) {
	m, p := s.machine, s.volume(id).asPrimary()
	if other := m.peer(p.Terms.Node); other != nil && other.volume(id).follower != nil {
		d := other.volume(id)
		verdict = d.follower.Renew(m.Name, r, other.uptime())
		if isRoutine := r.Behind == 0 && d.view.Move == host.MoveFollow; !isRoutine {
			other.changed()
		}
	}
	if p.Answered(r, verdict, m.uptime()) {
		s.hasNews = true
	}
	return verdict
}

// peer returns another machine if its warren can be reached.
func (m *Machine) peer(name string) *Machine {
	if other := m.Peer(name); other != nil && other.ready {
		return other
	}
	return nil
}

// updateFollowers gives the volumes whose standby the machine is their followers and views, and ends the others.
func (s *disks) updateFollowers(all []host.Volume) {
	isHere := map[string]bool{}
	for _, v := range all {
		if isHere[v.ID()] = v.Standby.Here; custody.GoalOf(v) != custody.Follow {
			continue
		}
		d := s.volume(v.ID())
		if d.view = v; d.follower == nil {
			h := s.scan(v.ID())
			d.follower = &standby.Follower{Time: h.Label.Time, Set: h.Label.Set, Sealed: h.Sealed(), Outdated: d.outdated,
				Save: func(is bool) error { d.outdated = is; return nil }}
			d.follower.Succeed(d.asPrimary())
		}
	}
	for id, d := range s.volumes {
		if d.follower != nil && !isHere[id] {
			d.follower, d.round, d.passEnds, d.wakeAt = nil, nil, time.Time{}, time.Time{}
		}
	}
}

// follow starts the rounds that are due in the set of a volume, and returns the state of its standby.
func (s *disks) follow(d *volumeData) host.VolumeState {
	m := s.machine
	var set, fetching []*volumeData
	var members []standby.Member
	for _, id := range s.VolumeIDs() {
		if x := s.volumes[id]; x.follower != nil && standby.InOneSet(d.view, x.view) {
			set, members = append(set, x), append(members, standby.Member{Follower: x.follower, View: x.view})
		}
	}
	for i, step := range standby.Next(members, m.uptime()) {
		if step.Start == nil {
			continue
		}
		if set[i].round = step.Start; step.Start.Fetch {
			fetching = append(fetching, set[i])
		} else {
			s.beginRound(set[i : i+1])
		}
	}
	if len(fetching) > 0 {
		s.beginRound(fetching)
	}
	for _, x := range set {
		x.wakeAt = time.Time{}
		if again := x.follower.State(m.uptime()).Standby.Again; again > 0 {
			x.wakeAt = m.Now().Add(again)
		}
	}
	return d.follower.State(m.uptime())
}

// beginRound finds what the primary has of some volumes at this instant.
func (s *disks) beginRound(parts []*volumeData) {
	m := s.machine
	var failure error
	ends, hasKeptCopy := m.after(0), false
	for _, d := range parts {
		d.partners, d.began, d.passEnds = parts, m.Now(), ends
		if failure == nil {
			r := s.run(custody.Follow, d.round.Volume)
			failure, hasKeptCopy = r.Err, hasKeptCopy || r.HasKeptCopy()
		}
	}
	for _, d := range parts {
		if failure == nil && hasKeptCopy {
			failure = s.run(custody.KeepCopy, d.round.Volume).Err
		}
		if label := s.scan(d.round.Volume.ID()).Label; failure == nil && d.round.Fetch {
			d.follower.Found(label.Time)
			d.follower.Set = label.Set
		}
	}
	for _, d := range parts {
		if failure == nil && d.round.Fetch {
			failure = s.capture(d)
		}
	}
	for _, d := range parts {
		d.failure = failure
	}
}

func (s *disks) capture(d *volumeData) error {
	v := d.round.Volume
	other := s.machine.peer(v.From)
	if other == nil || other.volume(v.ID()).terms.Turn != v.Standby.Turn {
		return errNoAnswer
	}
	data, made := other.VolumeData(v.ID())
	if d.found, d.sentAt = data, other.uptime(); !made {
		return errNoAnswer
	}
	return nil
}

// endRound ends the round of a volume and of its partners.
func (s *disks) endRound(first *volumeData) {
	m, failure := s.machine, first.failure
	hasLeft := func(d *volumeData) bool { return d.round == nil || !slices.Equal(d.partners, first.partners) }
	parts := slices.DeleteFunc(slices.Clone(first.partners), hasLeft)
	if len(parts) < len(first.partners) {
		failure = context.Canceled
	}
	if failure == nil && first.round.Fetch {
		failure = s.receiveCopies(parts)
	}
	for _, d := range parts {
		round, result := d.round, standby.Result{Err: failure}
		if failure == nil && round.Fetch {
			result = s.acknowledge(d)
		}
		d.round, d.passEnds = nil, time.Time{}
		if result.Err == nil && round.Seal {
			result.Err = s.run(custody.Seal, round.Volume).Err
		}
		if result.Err == nil && round.Seal {
			d.asPrimary().Received(*round, m.uptime())
		}
		h := s.scan(round.Volume.ID())
		result.Time, result.Set, result.Sealed = h.Label.Time, h.Label.Set, h.Sealed()
		d.follower.End(result, m.uptime())
	}
	for _, d := range parts {
		s.follow(d)
	}
}

// receiveCopies stores what a round has found, all or nothing.
func (s *disks) receiveCopies(parts []*volumeData) error {
	m, first := s.machine, parts[0]
	if m.peer(first.round.Volume.From) == nil || m.CopiesFail {
		return errNoAnswer
	}
	var ids []string
	var labels []custody.Label
	for _, d := range parts {
		id := d.round.Volume.ID()
		ids, labels = append(ids, id), append(labels, s.scan(id).Label)
	}
	first.tokens++
	set, members := custody.NextSet(ids, labels, first.began.UnixMilli()<<8+first.tokens%256)
	err := s.perform(custody.Action{Verb: custody.Fill, At: custody.Place{Kind: custody.Copy, ID: ids[0]}}, func() (err error) {
		for i, d := range parts {
			label := custody.Label{Whole: true, Turn: d.round.Volume.Standby.Turn, Time: d.began, Set: set, Members: members}
			err = cmp.Or(err, s.storeCopy(ids[i], d.found, label))
		}
		return err
	})
	if s.isDead {
		return cmp.Or(err, errKilled)
	}
	return err
}

// acknowledge tells the primary of a copy that has been stored.
func (s *disks) acknowledge(d *volumeData) standby.Result {
	m, v := s.machine, d.round.Volume
	other := m.peer(v.From)
	if other == nil {
		return standby.Result{Err: errNoAnswer}
	}
	primary := other.volume(v.ID()).asPrimary()
	d.follower.Offered(primary.Delegation(other.uptime()))
	defer other.changed()
	return standby.Result{Age: m.Now().Sub(d.began), CaughtUp: primary.Copied(v.Standby.Turn, d.sentAt, other.uptime())}
}
