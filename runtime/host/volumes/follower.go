package volumes

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// follower keeps the copy of a volume up to date. It has its own timer, since it must go on while the agent waits for
// managers.
type follower struct {
	node  *standbys
	peers *peers
	ctx   context.Context
	stop  context.CancelFunc

	// The node's lock following guards these.
	rules       standby.Follower
	view        host.Volume // zero until updateFollowers has set it
	reported    host.VolumeState
	cancelRound context.CancelFunc
	timer       *time.Timer

	// Only the running round uses these.
	conn   *peerConn
	memory blocks.Memory
	turn   int64 // of the volume, when the memory was new
	kept   int64 // the last message.Keep that was carried out
	reused bool  // the copy has had its chance to share blocks with the kept data

	shortage shortage
}

// peerConn is a connection to the primary that is kept between copies.
type peerConn struct {
	net.Conn
	node    string
	release func() bool
}

// follow does the part of a standby, and returns its state.
func (k *standbys) follow(v host.Volume) host.VolumeState {
	f := k.followers.get(v.ID()).Load()
	if f == nil {
		return host.VolumeState{}
	}
	k.following.Lock()
	defer k.following.Unlock()
	f.advance()
	f.reported = f.rules.State(leases.BootTime())
	state, report := f.reported, *f.reported.Standby
	if f.rules.Sealed > v.Turn {
		report.Copy.Time = cmp.Or(report.Copy.Time, readMark(k.find(v.ID())).Made)
		report.Copy.Message = fmt.Sprintf("the node has newer data than the cluster knows of; to use it, switch node %s "+
			"off unless it has lost its data, and run: warrenctl volume promote %s", v.From, v.Name)
	}
	report.Again = 0
	state.Standby = &report
	return state
}

// updateFollowers gives each volume whose standby this node is a follower, and ends the others. All get their views at
// once, so that no member of a set begins a round alone.
func (k *standbys) updateFollowers(all []host.Volume) {
	for id, follower := range k.followers.all() {
		if k.views.get(id).Standby.Here {
			continue
		}
		if f := follower.Swap(nil); f != nil {
			f.stop()
		}
	}
	peers := k.peers.Load()
	if peers == nil {
		return
	}
	views := map[*follower]host.Volume{}
	for _, v := range all {
		if custody.GoalOf(v) != custody.Follow {
			continue
		}
		slot := k.followers.get(v.ID())
		if slot.Load() == nil {
			p := k.byID.get(v.ID())
			p.stopSending(nil)
			p.upToDate.Store(true)
			slot.Store(k.newFollower(v.ID(), peers))
		}
		views[slot.Load()] = v
	}
	k.following.Lock()
	defer k.following.Unlock()
	for f, v := range views {
		f.view = v
	}
}

func (k *standbys) newFollower(id string, peers *peers) *follower {
	f := &follower{node: k, peers: peers}
	f.ctx, f.stop = context.WithCancel(peers.ctx)
	outdated := k.outdatedFile(id)
	onDisk := k.copyOnDisk(id)
	f.rules.Time, f.rules.Set, f.rules.Sealed = onDisk.Time, onDisk.Set, onDisk.Sealed
	f.rules.Outdated = mayExist(outdated)
	_ = k.withPrimary(id, f.rules.Succeed) // without terms, it has sent no copy
	f.rules.Save = func(is bool) error {
		if is {
			return durable.Write(outdated, nil)
		}
		return osfile.Remove(outdated) // if a power cut brings it back, the next copy removes it
	}
	return f
}

// set returns the followers that copy at one instant with f, including that, by their IDs. The caller holds the lock.
func (f *follower) set() []*follower {
	set := []*follower{f}
	if f.view.Standby.Set == "" {
		return set
	}
	for _, slot := range f.node.followers.all() {
		other := slot.Load()
		if isOther := other != nil && other != f; isOther && standby.InOneSet(f.view, other.view) {
			set = append(set, other)
		}
	}
	slices.SortFunc(set, func(a, b *follower) int { return strings.Compare(a.view.ID(), b.view.ID()) })
	return set
}

// advance starts the rounds that are due in the set of f, and reports whether a member has news. The caller holds the lock.
func (f *follower) advance() (hasNews bool) {
	now, set := leases.BootTime(), f.set()
	members := make([]standby.Member, len(set))
	for i, m := range set {
		members[i] = standby.Member{Follower: &m.rules, View: m.view}
	}
	var fetching round
	for i, step := range standby.Next(members, now) {
		switch m := set[i]; {
		case step.Cancel:
			m.cancelRound()
		case step.Start == nil:
		case step.Start.Fetch:
			fetching = append(fetching, &part{follower: m, Round: *step.Start})
		default:
			f.node.start(round{{follower: m, Round: *step.Start}})
		}
	}
	if len(fetching) > 0 {
		f.node.start(fetching)
	}
	for _, m := range set {
		was, is := m.reported, m.rules.State(now)
		m.wakeAfter(is.Standby.Again)
		sameMove := is.Near == was.Near && is.Done == was.Done && is.Problem == was.Problem
		sameCopy := was.Standby != nil && is.Standby.Copy == was.Standby.Copy
		hasNews = hasNews || !sameMove || !sameCopy
	}
	return hasNews
}

// wakeAfter sets the timer, or with 0 stops it.
func (f *follower) wakeAfter(d time.Duration) {
	if f.timer != nil {
		f.timer.Stop()
	}
	if d > 0 {
		f.timer = time.AfterFunc(d, func() { f.node.update(f, func() {}) })
	}
}

// start carries out a round in the background. It ends for all parts when it does for one. The caller holds the lock.
func (k *standbys) start(r round) {
	ctx, cancel := context.WithCancel(r[0].ctx)
	var releases []func() bool
	for _, p := range r {
		p.cancelRound = cancel
		releases = append(releases, context.AfterFunc(p.ctx, cancel))
	}
	go func() {
		defer cancel()
		k.run(ctx, r)
		k.following.Lock()
		for i, p := range r {
			releases[i]()
			p.rules.End(p.result, leases.BootTime())
		}
		k.following.Unlock()
		for _, p := range r {
			k.update(p.follower, func() {})
		}
	}()
}

// update changes the state of a follower, and tells the agent if there is something to report.
func (k *standbys) update(f *follower, change func()) {
	k.following.Lock()
	news := false
	if f.ctx.Err() == nil && f.view.Standby.Here {
		change()
		news = f.advance()
	}
	k.following.Unlock()
	if news {
		k.notify()
	}
}

// grantLease answers a node that takes this one for its standby.
func (k *standbys) grantLease(node, id string, r standby.Request) (verdict standby.Verdict) {
	var own standby.Terms
	if err := k.withPrimary(id, func(p *standby.Primary) { own = p.Terms }); err != nil {
		return standby.Unknown
	}
	if own.Turn > r.Turn { // this node has had the volume since
		return standby.Refused
	}
	if f := k.followers.get(id).Load(); f != nil {
		isHidden := k.keeper.hides(incomingPrefix + id)
		k.update(f, func() {
			if mayBeSealed := isHidden && f.view.Move == host.MoveFailOver; !mayBeSealed {
				verdict = f.rules.Renew(node, r, leases.BootTime())
			}
		})
	}
	return verdict
}

// request asks the primary for a copy, and returns its offer.
func (f *follower) request(ctx context.Context, v host.Volume, m message) (offer message, err error) {
	if f.conn == nil || f.conn.node != v.From {
		f.hangUp()
		conn, err := f.peers.Dial(ctx, v.From)
		if err != nil {
			return offer, err
		}
		f.conn = &peerConn{conn, v.From, context.AfterFunc(f.ctx, func() { _ = conn.Close() })}
	}
	defer f.conn.closeWith(ctx)()
	m.Verb, m.Data, m.Request = verbCopy, v.ID(), standby.Request{Turn: v.Standby.Turn}
	if offer, err = exchange(f.conn, m); err == nil {
		f.node.update(f, func() { f.rules.Offered(offer.Delegation) })
	}
	return offer, err
}

// closeWith closes the connection if a context ends before stop is called.
func (c *peerConn) closeWith(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.Close() })
}

func (f *follower) hangUp() {
	if f.conn != nil {
		f.conn.release()
		_ = f.conn.Close()
		f.conn = nil
	}
}
