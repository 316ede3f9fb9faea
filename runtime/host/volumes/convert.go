package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/internal/chans"
)

// converter runs the conversions of a node.
type converter struct {
	*env
	custodian *custodian
	keeper    *poolKeeper

	mu   sync.Mutex
	last map[string]*conversion // by the ID of a volume
}

// conversion moves the data of a volume, or the copy of a standby, into the automatic pool while it is in use.
type conversion struct {
	request conversionRequest
	cancel  context.CancelFunc
	stopped chan struct{} // tells it that the tasks have stopped
	ended   chan struct{}

	// The converter's lock guards these.
	copied, done bool
	problem      string
	failed       time.Time
}

// standbyRetry is how long a standby waits after a conversion has failed, since each try may copy all data.
const standbyRetry = 6 * time.Hour

// serves reports whether a request needs no other conversion. c may be nil.
func (c *conversion) serves(r conversionRequest) bool {
	if c == nil || c.request != r {
		return false
	}
	return r.standby == 0 || c.problem == "" || time.Since(c.failed) < standbyRetry
}

// conversionRequest has the UID of an operation, or the turn of a standby. It is zero for none.
type conversionRequest struct{ operation, standby int64 }

// conversionOf returns what a volume asks for. A standby follows the data into the pool, or a failover would undo that.
func conversionOf(v host.Volume) conversionRequest {
	switch {
	case v.Move == "" && v.Ends == "":
		return conversionRequest{operation: v.Conversion.Operation}
	case v.Move == host.MoveFollow && v.Pooled && v.Storage == v1.StoragePool:
		return conversionRequest{standby: v.Standby.Turn}
	}
	return conversionRequest{}
}

// stopUnwanted cancels the conversions that are no longer asked for.
func (k *converter) stopUnwanted() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, c := range k.last {
		if c.request != conversionOf(k.views.get(id)) {
			c.cancel()
			c.request = conversionRequest{}
		}
	}
}

// reconcile starts the conversion that is asked for, once. It returns its state, and the result of its step.
func (k *converter) reconcile(v host.Volume) (state v1.VolumeConversion, step v1.VolumeStepResult) {
	request := conversionOf(v)
	if request == (conversionRequest{}) || request.standby != 0 && !k.hasPlainCopy(v.ID()) {
		return state, step
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.last[v.ID()]
	if !c.serves(request) {
		c = k.start(v, c)
		meta.SetEntry(&k.last, v.ID(), c)
	}
	if c.copied || c.done {
		state.Copied, state.Error = request.operation, c.problem
	}
	if isConversionStep(v) {
		if chans.Notify(c.stopped); c.done {
			step = v1.VolumeStepResult{Turn: v.Step.Turn, Error: c.problem}
		}
	}
	return state, step
}

func isConversionStep(v host.Volume) bool {
	return v.Step.Turn != 0 && v.Step.Turn == v.Conversion.Step
}

func (k *converter) hasPlainCopy(id string) bool {
	if *k.keeper.isOff || k.storageOf(k.copyDir(id)) != v1.StoragePlain {
		return false
	}
	return k.labelOf(id).Whole
}

func (k *converter) start(v host.Volume, previous *conversion) *conversion {
	ctx, cancel := context.WithCancel(context.Background())
	c := &conversion{request: conversionOf(v), cancel: cancel, stopped: make(chan struct{}, 1), ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		if previous != nil {
			<-previous.ended
		}
		err := k.convert(ctx, v, c)
		if err != nil && v.Standby.Here && ctx.Err() == nil {
			k.keeper.warnPlain(v, err)
		}
		k.mu.Lock()
		if c.done = true; err != nil {
			c.problem, c.failed = err.Error(), time.Now()
		}
		k.mu.Unlock()
		k.notify()
		if err := k.removeDiscarded(); err != nil {
			k.log.Error(err, "cannot remove what a conversion has left", "volume", v.Name)
		}
	}()
	return c
}

func (k *converter) convert(ctx context.Context, v host.Volume, c *conversion) error {
	entry := v.ID()
	if v.Standby.Here {
		entry = incomingPrefix + entry
	}
	switch top := k.find(entry); {
	case readMark(top).OwnDisk:
		return errors.New("it is on a disk of its own")
	case k.storageOf(top) != v1.StoragePlain:
		return nil
	case v.Conversion.Step != 0: // the tasks would wait for both passes
		return errors.New("it was interrupted by a restart of warren; try again")
	}
	if err := k.keeper.usePool(); err != nil {
		return err
	}
	r := localMove{k.beginRelocation(entry), &blocks.Sender{}}
	defer r.end()
	if err := r.makeRoom(); err != nil {
		return fmt.Errorf("the data is copied before it is removed, for which there is %w", err)
	}
	if err := r.pass(ctx, false); err != nil {
		return err
	}
	if v.Standby.Here {
		return k.completeCopy(ctx, v.ID(), r)
	}
	k.mu.Lock()
	c.copied = true
	k.mu.Unlock()
	if k.notify(); !chans.Wait(ctx, c.stopped) {
		return ctx.Err()
	}
	return k.snapshots.Load().completeConversion(ctx, v.ID(), r)
}

func (s *Snapshots) completeConversion(ctx context.Context, id string, r localMove) error {
	unlock, err := s.lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	defer s.store.custodian.lock(id)()
	top := s.find(id)
	if err := errors.Join(ctx.Err(), s.check(top)); err != nil || top != r.from { // a restore has brought it into the pool
		return err
	}
	s.store.custodian.cancelReads(id)
	if err := s.release(top); err != nil {
		return err
	}
	if err := r.pass(ctx, true); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(r.to, notesDir)), writeMark(r.to, readMark(top))); err != nil {
		return err
	}
	// A task that was about to start already had the directory.
	if err := errors.Join(ctx.Err(), s.checkUnwritten(id)); err != nil {
		return err
	}
	s.pauses.Delete(id)
	return r.commit()
}

// completeCopy holds up the rounds of a standby. A switchover or a failover cancels it.
func (k *converter) completeCopy(ctx context.Context, id string, r localMove) error {
	defer k.custodian.lock(id)()
	if err := ctx.Err(); err != nil {
		return err
	}
	state, err := k.replica(id).Recover(ctx)
	if err != nil {
		return err
	}
	if isSealed := mayExist(filepath.Join(r.from, markFile)); isSealed || !state.Whole || k.copyDir(id) != r.from {
		return custody.ErrNoCopy
	}
	if err := r.pass(ctx, true); err != nil {
		return err
	}
	if err := (movePass{top: r.to}).replica().Adopt(ctx, state.Label); err != nil {
		return err
	}
	return r.commit()
}

// localMove copies the data of an entry in passes, as a move to another node does.
type localMove struct {
	relocation
	sender *blocks.Sender
}

func (m localMove) pass(ctx context.Context, last bool) error {
	if data := filepath.Join(m.to, contentDir); !mayExist(data) {
		if err := errors.Join(os.MkdirAll(m.to, 0o700), MakeDataDir(data)); err != nil {
			return err
		}
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	return movePass{top: m.to, last: last, progress: func(int64) {}, dial: func() (io.ReadWriteCloser, error) {
		near, far := net.Pipe()
		sending.Go(func() {
			defer far.Close()
			tree := blocks.Tree{Dir: filepath.Join(m.from, contentDir), Scratch: m.dir}
			_ = sendPass(ctx, tree.Dir, tree.Capture, far, m.sender) // the receiver gets the error
		})
		return near, nil
	}}.run(ctx)
}
