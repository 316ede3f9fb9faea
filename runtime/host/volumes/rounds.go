package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/host/volumes/standby"
)

// round is the work of a standby on the copies of a set, sorted by their IDs. Most sets have one volume.
type round []*part

// part is the share of one volume in a round.
type part struct {
	*follower
	standby.Round

	offer    message
	copied   time.Time
	caughtUp bool
	failure  error // of its own connection or copy
	result   standby.Result
}

// run carries out a round, and leaves the results in its parts.
func (k *standbys) run(ctx context.Context, r round) {
	var ids []string
	for _, p := range r {
		ids = append(ids, p.Volume.ID())
	}
	defer k.custodian.lock(ids...)()
	failure := ctx.Err() // this node may have got a volume while the round waited for the locks
	if failure == nil {
		failure = k.prepare(ctx, r)
	}
	if failure == nil && r[0].Fetch {
		failure = k.fetch(ctx, r)
	}
	for _, p := range r {
		id, err := p.Volume.ID(), failure
		if err == nil && p.Seal {
			err = k.custodian.run(ctx, custody.Seal, p.Volume, nil).Err
		}
		if err == nil {
			_ = k.withPrimary(id, func(own *standby.Primary) { own.Received(p.Round, leases.BootTime()) }) // or else it is behind at first
		}
		p.result = k.copyOnDisk(id)
		p.result.Err, p.result.TooBusy, p.result.CaughtUp = err, errors.As(err, new(*blocks.PauseError)), p.caughtUp
		if err == nil && p.Fetch {
			p.result.Time, p.result.Age = p.copied, time.Since(p.copied)
		}
	}
}

// blame names the volume that has caused an error on this node, since all of its set report that.
func (r round) blame(p *part, err error) error {
	if err == nil || len(r) == 1 {
		return err
	}
	return fmt.Errorf("volume %s: %w", p.Volume.Name, err)
}

// prepare makes the copies ready to be written.
func (k *standbys) prepare(ctx context.Context, r round) error {
	for _, p := range r { // before any is put aside, whose commit may be what decides for the others
		_ = k.replica(p.Volume.ID()).Settle() // whatever uses the copy fails in the same way
	}
	hasKeptCopy := false
	for _, p := range r {
		done := k.custodian.run(ctx, custody.Follow, p.Volume, nil)
		if done.Err != nil {
			return r.blame(p, done.Err)
		}
		hasKeptCopy = hasKeptCopy || done.HasKeptCopy()
		p.reportCopyOnDisk()
	}
	if hasKeptCopy {
		return k.keepCopies(ctx, r)
	}
	return nil
}

// reportCopyOnDisk does not leave that to the end of a round: a failover needs it, and a dead primary delays the end.
func (p *part) reportCopyOnDisk() {
	onDisk := p.node.copyOnDisk(p.Volume.ID())
	p.node.update(p.follower, func() {
		p.rules.Found(onDisk.Time)
		p.rules.Set = onDisk.Set
	})
}

// keepCopies turns the whole copies of a set into kept data, since the primary has put an older state in the place of
// lost data. The copy of that volume is of no use without those of the others.
func (k *standbys) keepCopies(ctx context.Context, r round) error {
	for _, p := range r {
		if _, err := k.replica(p.Volume.ID()).State(); err != nil { // it may be whole
			return r.blame(p, err)
		}
		done := k.custodian.run(ctx, custody.KeepCopy, p.Volume, nil)
		if done.PutAside() != "" {
			p.memory, p.reused = blocks.Memory{}, false
			p.reportCopyOnDisk()
		}
		if done.Err != nil {
			return r.blame(p, done.Err)
		}
	}
	return nil
}

// fetch gets the changes from the primary. Its errors stay the same while their cause does, since they are reported.
func (k *standbys) fetch(ctx context.Context, r round) error {
	for _, p := range r {
		if p.Volume.Damage != "" { // a primary that has just rebooted may not know
			return damagedError(p.Volume.ID())
		}
		if p.turn != p.Volume.Turn { // a switchover does not wait because an earlier round has found no room
			p.turn, p.memory = p.Volume.Turn, blocks.Memory{}
		}
		p.failure = nil
	}
	err := k.exchangeCopies(ctx, r)
	for _, p := range r {
		if err != nil || p.Volume.Standby.Every > maxIdle {
			p.hangUp()
		}
		if err == nil {
			p.shortage = shortage{}
			k.dropRestores(p.Volume.Name) // only lost data can be restored on the standby
		}
	}
	if err == nil {
		return nil
	}
	if i := slices.IndexFunc(r, func(p *part) bool { return isFull(p.failure) }); i >= 0 && ctx.Err() == nil {
		p := r[i]
		if err = r.blame(p, p.shortage.makeRoom(k.custodian, p.Volume, p.failure)); err == nil {
			p.memory = blocks.Memory{}
			k.notify()
			return k.fetch(ctx, r)
		}
	}
	v := r[0].Volume
	k.log.V(1).Info("a copy for the standby has failed", "volume", v.Name, "cause", err.Error())
	if ctx.Err() != nil || isBrokenConnection(err) {
		return fmt.Errorf("node %s does not answer on TCP port %d inside the mesh", v.From, host.ImagePort)
	}
	return fmt.Errorf("copy from node %s: %w", v.From, err)
}

func (k *standbys) exchangeCopies(ctx context.Context, r round) (err error) {
	var request message
	if len(r) > 1 {
		request.Set, request.Round = r.ids(), newToken()
	}
	for _, p := range r {
		if p.offer, err = p.request(ctx, p.Volume, request); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(r, (*part).mustKeepCopy) {
		r.hangUp() // it may take long
		if err := k.keepCopies(ctx, r); err != nil {
			return err
		}
		for _, p := range r {
			p.kept = p.offer.Keep
		}
		return k.exchangeCopies(ctx, r)
	}
	for _, p := range r {
		if !p.reused && k.custodian.staysCrowdedOut(p.Volume) {
			r.hangUp() // the same
			p.failure = k.custodian.shareKept(ctx, p.Volume)
			if p.reused, p.memory = ctx.Err() == nil, (blocks.Memory{}); p.failure != nil {
				return p.failure
			}
			return k.exchangeCopies(ctx, r)
		}
	}
	return k.receiveCopies(ctx, r, k.setRoundOf(r, request))
}

func (p *part) mustKeepCopy() bool {
	isAsked := p.offer.Keep != 0 && p.offer.Keep != p.kept
	return isAsked || p.node.labelOf(p.Volume.ID()).MayHaveLostData(p.Volume.Standby)
}

// setRoundOf returns what the copies share, once the primary has answered a request.
func (k *standbys) setRoundOf(r round, request message) setRound {
	if len(r) == 1 {
		return setRound{}
	}
	var labels []custody.Label
	for _, id := range request.Set {
		labels = append(labels, k.labelOf(id))
	}
	with := setRound{number: request.Round, agreement: blocks.NewAgreement(len(r))}
	with.set, with.members = custody.NextSet(request.Set, labels, request.Round)
	if slices.ContainsFunc(r, func(p *part) bool { return p.offer.Round != request.Round }) {
		with.set = 0 // a primary of the last release captures each volume at its own instant
	}
	return with
}

// receiveCopies receives all copies at the same time, and acknowledges them. The first failure ends all.
func (k *standbys) receiveCopies(ctx context.Context, r round, with setRound) error {
	receiving, ctx := errgroup.WithContext(ctx)
	for _, p := range r {
		receiving.Go(func() error {
			defer p.conn.closeWith(ctx)()
			if p.copied, p.failure = k.receiveCopy(ctx, p.Volume, p.conn, &p.memory, with); p.failure != nil {
				return p.failure
			}
			reply, err := exchange(p.conn, message{})
			p.caughtUp = reply.CaughtUp
			return err
		})
	}
	return receiving.Wait()
}

func (r round) ids() (all []string) {
	for _, p := range r {
		all = append(all, p.Volume.ID())
	}
	return all
}

func (r round) hangUp() {
	for _, p := range r {
		p.hangUp()
	}
}
