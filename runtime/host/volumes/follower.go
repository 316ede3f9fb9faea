package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/leases"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/internal/volume/blocks"
	"warren.io/warren/runtime/internal/volume/custody"
	"warren.io/warren/runtime/internal/volume/standby"
)

// follower keeps the copy of a volume up to date. It has its own timer, since it must go on while the agent waits for
// managers.
type follower struct {
	node  *standbys
	peers *peers
	ctx   context.Context
	stop  context.CancelFunc

	mu          sync.Mutex
	rules       standby.Follower
	view        host.Volume
	reported    host.VolumeState
	cancelRound context.CancelFunc
	timer       *time.Timer

	// Only the running round uses these.
	conn   *peerConn
	memory blocks.Memory
	turn   int64 // of the volume, when the memory was new
	kept   int64 // the last message.Keep that was carried out
	reused bool  // the copy has taken what it can from the kept data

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
	peers := k.peers.Load()
	if peers == nil {
		return host.VolumeState{}
	}
	f := k.followers.get(v.ID()).Load()
	if f == nil {
		p := k.primaries.get(v.ID())
		p.stopSending(nil)
		p.upToDate.Store(true)
		f = k.newFollower(v.ID(), peers)
		k.followers.get(v.ID()).Store(f)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view = v
	f.reported = f.advance()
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

// stopFollowing ends the copies of all volumes whose standby this node no longer is.
func (k *standbys) stopFollowing() {
	for id, follower := range k.followers.all() {
		if k.views.get(id).Standby.Here {
			continue
		}
		if f := follower.Swap(nil); f != nil {
			f.stop()
		}
	}
}

func (k *standbys) newFollower(id string, peers *peers) *follower {
	f := &follower{node: k, peers: peers}
	f.ctx, f.stop = context.WithCancel(peers.ctx)
	outdated := k.outdatedFile(id)
	f.rules.Time, f.rules.Sealed = k.copyOnDisk(id)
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

// advance starts the round that is due, and returns the state. The caller holds the lock.
func (f *follower) advance() host.VolumeState {
	now := leases.BootTime()
	round, cancel := f.rules.Next(f.view, now)
	if cancel {
		f.cancelRound()
	}
	if round != nil {
		ctx, cancel := context.WithCancel(f.ctx)
		f.cancelRound = cancel
		go func() {
			defer cancel()
			result := f.run(ctx, *round)
			f.update(func() { f.rules.End(result, leases.BootTime()) })
		}()
	}
	state := f.rules.State(now)
	if f.timer != nil {
		f.timer.Stop()
	}
	if again := state.Standby.Again; again > 0 {
		f.timer = time.AfterFunc(again, func() { f.update(func() {}) })
	}
	return state
}

// update changes the state, and tells the agent if there is something to report.
func (f *follower) update(change func()) {
	f.mu.Lock()
	news := false
	if f.ctx.Err() == nil && f.reported.Standby != nil {
		change()
		was, is := f.reported, f.advance()
		sameMove := is.Near == was.Near && is.Done == was.Done && is.Problem == was.Problem
		news = !sameMove || is.Standby.Copy != was.Standby.Copy
	}
	f.mu.Unlock()
	if news {
		f.node.notify()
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
		f.update(func() {
			if mayBeSealed := isHidden && f.view.Move == host.MoveFailOver; !mayBeSealed {
				verdict = f.rules.Renew(node, r, leases.BootTime())
			}
		})
	}
	return verdict
}

// run carries out a round.
func (f *follower) run(ctx context.Context, r standby.Round) (result standby.Result) {
	k, v := f.node, r.Volume
	x := k.custodian.volumes.get(v.ID())
	x.mu.Lock()
	defer x.mu.Unlock()
	var copied time.Time
	err := ctx.Err() // this node may have got the volume while the round waited for the lock
	if err == nil {
		err = k.custodian.run(ctx, custody.Follow, v, nil).Err
	}
	if err == nil && r.Fetch {
		f.reportCopyOnDisk(v)
		copied, result.CaughtUp, err = f.fetch(ctx, v)
	}
	if err == nil && r.Seal {
		err = k.custodian.run(ctx, custody.Seal, v, nil).Err
	}
	if err == nil {
		_ = k.withPrimary(v.ID(), func(p *standby.Primary) { p.Received(r, leases.BootTime()) }) // or else it is behind at first
	}
	result.Err, result.TooBusy = err, errors.As(err, new(*blocks.PauseError))
	result.Time, result.Sealed = k.copyOnDisk(v.ID())
	if err == nil && r.Fetch {
		result.Time, result.Age = copied, time.Since(copied)
	}
	return result
}

// reportCopyOnDisk does not leave that to the end of a round: a failover needs it, and a dead primary delays the end.
func (f *follower) reportCopyOnDisk(v host.Volume) {
	at, _ := f.node.copyOnDisk(v.ID())
	f.update(func() { f.rules.Found(at) })
}

// keepLostData turns the copy into kept data, since the primary has restored an older state in place of lost data.
func (f *follower) keepLostData(ctx context.Context, v host.Volume) error {
	if _, err := f.node.replica(v.ID()).State(); err != nil { // it may be whole
		return err
	}
	r := f.node.custodian.run(ctx, custody.KeepCopy, v, nil)
	if r.PutAside() != "" {
		f.memory, f.reused = blocks.Memory{}, false
		f.reportCopyOnDisk(v)
	}
	return r.Err
}

// fetch gets the changes from the primary. Its errors stay the same while their cause does, since they are reported.
func (f *follower) fetch(ctx context.Context, v host.Volume) (at time.Time, caughtUp bool, err error) {
	if v.Damage != "" { // a primary that has just rebooted may not know
		return at, false, damagedError(v.ID())
	}
	if f.turn != v.Turn { // a switchover does not wait because an earlier round has found no room
		f.turn, f.memory = v.Turn, blocks.Memory{}
	}
	at, reply, err := f.exchangeCopy(ctx, v)
	if err != nil || v.Standby.Every > maxIdle {
		f.hangUp()
	}
	if err == nil {
		f.shortage = shortage{}
		f.node.dropRestores(v.Name) // only lost data can be restored on the standby
		return at, reply.CaughtUp, nil
	}
	if isFull(err) && ctx.Err() == nil {
		err = f.shortage.makeRoom(f.node.custodian, v, err)
	}
	if err == nil {
		f.memory = blocks.Memory{}
		f.node.notify()
		return f.fetch(ctx, v)
	}
	f.node.log.V(1).Info("a copy for the standby has failed", "volume", v.Name, "cause", err.Error())
	if ctx.Err() != nil || isBrokenConnection(err) {
		return at, false, fmt.Errorf("node %s does not answer on TCP port %d inside the mesh", v.From, host.ImagePort)
	}
	return at, false, fmt.Errorf("copy from node %s: %w", v.From, err)
}

func (f *follower) exchangeCopy(ctx context.Context, v host.Volume) (at time.Time, reply message, err error) {
	if f.conn == nil || f.conn.node != v.From {
		f.hangUp()
		conn, err := f.peers.Dial(ctx, v.From)
		if err != nil {
			return at, reply, err
		}
		f.conn = &peerConn{conn, v.From, context.AfterFunc(f.ctx, func() { _ = conn.Close() })}
	}
	conn := f.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	request := message{Verb: verbCopy, Data: v.ID(), Request: standby.Request{Turn: v.Standby.Turn}}
	offer, err := exchange(conn, request)
	if err != nil {
		return at, reply, err
	}
	f.update(func() { f.rules.Offered(offer.Delegation) })
	isAsked := offer.Keep != 0 && offer.Keep != f.kept
	if isAsked || f.node.labelOf(v.ID()).MayHaveLostData(v.Standby) {
		f.hangUp() // it may take long
		if err := f.keepLostData(ctx, v); err != nil {
			return at, reply, err
		}
		f.kept = offer.Keep
		return f.exchangeCopy(ctx, v)
	}
	if !f.reused && f.node.custodian.staysCrowdedOut(v) {
		f.hangUp() // it may take long
		err := f.node.custodian.shareKept(ctx, v)
		f.reused, f.memory = ctx.Err() == nil, blocks.Memory{}
		if err != nil {
			return at, reply, err
		}
		return f.exchangeCopy(ctx, v)
	}
	if at, err = f.node.receiveCopy(ctx, v, conn, &f.memory); err != nil {
		return at, reply, err
	}
	reply, err = exchange(conn, message{})
	return at, reply, err
}

func (f *follower) hangUp() {
	if f.conn != nil {
		f.conn.release()
		_ = f.conn.Close()
		f.conn = nil
	}
}
