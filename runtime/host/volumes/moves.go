package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/internal/chans"
)

// Source connects to Send on the node that has the data of a volume.
type Source func(ctx context.Context, volume string) (io.ReadWriteCloser, error)

// mover carries the data of volumes that move, on both nodes.
type mover struct {
	*env
	custodian *custodian
	capturer  *capturer
	damage    *damageLog
	hasSource chan struct{} // closed by the first setSource

	mu       sync.Mutex
	source   Source
	incoming map[string]*incoming // by ID
}

// incoming is a copy that is being fetched.
type incoming struct {
	custody.Passes
	cancel context.CancelFunc // of the running pass
	timer  *time.Timer
}

func (m *mover) setSource(s Source) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.source == nil && s != nil {
		close(m.hasSource)
	}
	if s != nil {
		m.source = s
	}
}

func (m *mover) send(ctx context.Context, v host.Volume, conn io.ReadWriter) error {
	id := v.ID()
	if r := m.custodian.inspect(v); !r.State.Made {
		return errors.Join(r.Err, fmt.Errorf("send volume %s: %w here", v.Name, host.ErrNotFound))
	}
	if err := m.damage.refuse(id); err != nil { // also for a pass that needs no source
		return err
	}
	tree := m.capturer.treeOf(id)
	source := m.damage.undamaged(id, func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		return m.capturer.capture(ctx, id, tree, o)
	})
	outgoing, sender := &m.custodian.volumes.get(id).outgoing, &blocks.Sender{}
	outgoing.CompareAndSwap(nil, sender)
	return sendPass(ctx, tree.Dir, source, conn, cmp.Or(outgoing.Load(), sender))
}

// fetch continues the copy of a volume, and returns its state.
func (m *mover) fetch(v host.Volume) host.VolumeState {
	sealed := readMark(m.copyDir(v.ID())).Turn
	m.mu.Lock()
	defer m.mu.Unlock()
	in := m.incoming[v.ID()]
	if in == nil {
		in = &incoming{}
		meta.SetEntry(&m.incoming, v.ID(), in)
	}
	step := in.Next(v, sealed, time.Now())
	if step.Cancel {
		in.cancel()
	}
	if step.Start {
		ctx, cancel := context.WithCancel(context.Background())
		in.cancel = cancel
		go func() {
			defer cancel()
			m.runPass(ctx, v, in)
		}()
	}
	if in.timer != nil {
		in.timer.Stop()
	}
	if !step.Timer.IsZero() {
		in.timer = time.AfterFunc(time.Until(step.Timer), m.notify)
	}
	return step.State
}

// stop ends the passes of a volume that no longer moves here.
func (m *mover) stop(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if in := m.incoming[id]; in != nil && in.Stop() {
		in.cancel()
	}
}

func (m *mover) runPass(ctx context.Context, v host.Volume, in *incoming) {
	err := m.receive(ctx, v, in)
	m.mu.Lock()
	in.End(err, time.Now())
	m.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		m.log.Error(err, "cannot copy the data of a volume that moves here, trying again", "volume", v.Name)
	}
	m.notify()
}

func (m *mover) receive(ctx context.Context, v host.Volume, in *incoming) error {
	chans.Wait(ctx, m.hasSource)
	defer m.custodian.lock(v.ID())()
	if err := ctx.Err(); err != nil { // the node may have got another task while the pass waited
		return err
	}
	if err := m.custodian.run(ctx, custody.Receive, v, nil).Err; err != nil {
		return err
	}
	m.mu.Lock()
	from, told := m.source, time.Now()
	m.mu.Unlock()
	pass := movePass{
		top:  m.copyDir(v.ID()),
		last: v.Move == host.MoveFinish,
		dial: func() (io.ReadWriteCloser, error) { return from(ctx, v.Name) },
		progress: func(copied int64) {
			m.mu.Lock()
			in.Copied = copied
			m.mu.Unlock()
			if time.Since(told) > 2*time.Second {
				told = time.Now()
				m.notify()
			}
		},
	}
	err := pass.run(ctx)
	for isFull(err) && m.yieldRestore(pass.top, "") {
		err = pass.run(ctx)
	}
	if err != nil || v.Move != host.MoveFinish {
		return err
	}
	return m.custodian.run(ctx, custody.Seal, v, nil).Err
}
