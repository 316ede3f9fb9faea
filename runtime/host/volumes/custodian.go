package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/custody"
)

// custodian runs package custody on the real disk. It adds the locks, and decides what happens in the background.
type custodian struct {
	*env
	keeper    *poolKeeper
	damage    *damageLog
	meter     *meter
	primaries *primaries
	// retryWithRoom repeats work that has failed, with some room if the disk is full.
	retryWithRoom func(work func() error, failure error) error

	volumes byVolume[volume]
	keptMu  sync.Mutex // held while kept data is taken or removed; it comes after the lock of a volume
}

// volume is what the custodian has in memory about a volume.
type volume struct {
	mu       sync.Mutex  // held while the data is handed out, changed or replaced
	hadData  atomic.Bool // the status may not say so yet
	frozen   atomic.Pointer[custody.Freeze]
	outgoing atomic.Pointer[blocks.Sender] // during a move; with its index, the last pass hashes only what has changed
	diverged atomic.Pointer[string]        // kept data that has not been reported yet
	readers  readers

	step, retirement, clearing job
}

// lock keeps tasks from starting to use some volumes, and others from changing their data. It goes by their IDs, so that
// two callers cannot deadlock.
func (c *custodian) lock(ids ...string) (unlock func()) {
	ids = slices.Sorted(slices.Values(ids))
	for _, id := range ids {
		c.volumes.get(id).mu.Lock()
	}
	return func() {
		for _, id := range ids {
			c.volumes.get(id).mu.Unlock()
		}
	}
}

// cancelReads ends the direct reads of a volume, whose lock the caller holds.
func (c *custodian) cancelReads(id string) { c.volumes.get(id).readers.cancel() }

// run reaches a goal. For any but Inspect, the caller holds the lock of the volume.
func (c *custodian) run(ctx context.Context, goal custody.Goal, v host.Volume, fill func(dir string) error) custody.Result {
	id := v.ID()
	x, d := c.volumes.get(id), &disk{custodian: c, ctx: ctx, v: v, fill: fill}
	v.Made = v.Made || x.hadData.Load()
	r := custody.Driver{Disk: d, Now: time.Now}.Run(custody.Wanted{Goal: goal, Volume: v})
	if d.hasOutdated {
		c.primaries.endReplace(id)
	}
	for _, e := range r.Events {
		if e.IsOptional && e.Err != nil {
			c.log.Error(e.Err, "an action on the data of a volume has failed", "action", e.String())
		}
	}
	if isElsewhere := v.From != ""; isElsewhere && !r.Own.MayExist() {
		x.hadData.Store(false)
		c.meter.forget(id)
	}
	if kept := r.PutAside(); kept != "" {
		x.diverged.Store(&kept)
		c.notify()
	}
	return r
}

// freezeOf returns the freeze of a volume. It reads the file only once, so one that could not be synced does not count.
func (c *custodian) freezeOf(id string) custody.Freeze {
	x := c.volumes.get(id)
	if x.frozen.Load() == nil {
		frozen := c.readFreeze(id)
		if frozen.Err != nil {
			return frozen
		}
		x.frozen.CompareAndSwap(nil, &frozen)
	}
	return *x.frozen.Load()
}

func (c *custodian) inspect(v host.Volume) custody.Result {
	return c.run(context.Background(), custody.Inspect, v, nil)
}

// hold does the part of the node that has a volume. While others work on the data, it leaves a freeze to the next call.
func (c *custodian) hold(v host.Volume) custody.Result {
	x := c.volumes.get(v.ID())
	if !x.mu.TryLock() {
		return c.inspect(v)
	}
	defer x.mu.Unlock()
	return c.run(context.Background(), custody.Hold, v, nil)
}

func (c *custodian) provide(v host.Volume, fill func(dir string) error) (string, error) {
	x := c.volumes.get(v.ID())
	x.mu.Lock()
	defer x.mu.Unlock()
	x.readers.cancel()
	if v.Adopt != "" && !mayExist(c.find(v.ID())) {
		c.keptMu.Lock()
		defer c.keptMu.Unlock()
	}
	r := c.run(context.Background(), custody.Use, v, fill)
	// why and restore go by the status of the volume, which would tell of a loss only at the next poll.
	if len(r.Events) > 0 || errors.Is(r.Err, ErrLost) {
		defer c.notify()
	}
	if r.Err != nil {
		return "", fmt.Errorf("volume %s: %w", v.Name, r.Err)
	}
	x.hadData.Store(true)
	c.keeper.growForTask(v.ID())
	return c.path(v.ID()), nil
}

// hasHadData reports whether missing data is lost, rather than not made yet.
func (c *custodian) hasHadData(id string) bool {
	return c.volumes.get(id).hadData.Load() || c.views.get(id).Made
}

// startStep carries out a step in the background, once. The state is zero until it has ended.
func (c *custodian) startStep(v host.Volume) host.VolumeState {
	id, snapshots := v.ID(), c.snapshots.Load()
	x := c.volumes.get(id)
	if snapshots == nil {
		return host.VolumeState{}
	}
	return x.step.start(v.Step.Turn, c.notify, func() host.VolumeState {
		defer snapshots.waitForLock(id)()
		x.mu.Lock()
		defer x.mu.Unlock()
		c.keptMu.Lock()
		defer c.keptMu.Unlock()
		r := c.run(context.Background(), custody.Replace, v, nil)
		if r.Err == nil {
			c.damage.settle(id)
			c.damage.warnOfAdopted(v)
		}
		c.meter.forget(id)
		return r.State
	})
}

// startRetire takes the data of a deleted volume out of use in the background.
func (c *custodian) startRetire(v host.Volume) host.VolumeState {
	x := c.volumes.get(v.ID())
	return x.retirement.start(0, c.notify, func() (s host.VolumeState) {
		retire := func() error {
			x.mu.Lock() // not while it waits for room: a start that has the room may wait for this lock
			defer x.mu.Unlock()
			r := c.run(context.Background(), custody.Retire, v, nil)
			s = r.State
			return r.Err
		}
		if err := c.retryWithRoom(retire, retire()); err != nil {
			return host.VolumeState{Problem: err.Error()}
		}
		return s
	})
}

// startClear removes what the node has of a volume that is elsewhere, in the background. It takes the lock at once, so
// that it cannot come after the work of a later view.
func (c *custodian) startClear(v host.Volume) host.VolumeState {
	x := c.volumes.get(v.ID())
	s, isDue := x.clearing.state(v.Turn)
	if !isDue || !x.mu.TryLock() { // the last round of a standby may still be ending
		return s
	}
	hasBegun := x.clearing.begin(v.Turn, c.notify, func() host.VolumeState {
		defer x.mu.Unlock()
		r := c.run(context.Background(), custody.Clear, v, nil)
		if r.Err != nil && r.State.Problem != s.Problem {
			c.log.Error(r.Err, "cannot remove an old copy of a volume", "volume", v.Name)
		}
		x.outgoing.Store(nil)
		return r.State
	})
	if !hasBegun {
		x.mu.Unlock()
	}
	return s
}

// withDiverged adds to a state the kept data that has not been reported yet.
func (c *custodian) withDiverged(id string, s host.VolumeState) host.VolumeState {
	if kept := c.volumes.get(id).diverged.Swap(nil); kept != nil {
		if s.Standby == nil {
			s.Standby = &host.StandbyState{}
		}
		s.Standby.Kept = *kept
	}
	return s
}

// job is work in the background that is asked for again and again, until its result has been reported.
type job struct {
	mu        sync.Mutex
	isRunning bool
	turn      int64
	result    host.VolumeState
}

// start returns the last result for a turn, and begins the work if that is due.
func (j *job) start(turn int64, notify func(), work func() host.VolumeState) host.VolumeState {
	s, isDue := j.state(turn)
	if isDue {
		j.begin(turn, notify, work)
	}
	return s
}

// state returns the last result for a turn, and whether there is work left. A step that has failed is not tried again.
func (j *job) state(turn int64) (s host.VolumeState, isDue bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.turn == turn {
		s = j.result
	}
	isFinal := s.Ended || s.Done || s.Step.Turn != 0
	return s, !isFinal && !j.isRunning
}

// begin reports whether it has begun the work. It notifies only of news, so that a failure is not repeated at once.
func (j *job) begin(turn int64, notify func(), work func() host.VolumeState) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isRunning {
		return false
	}
	j.isRunning = true
	go func() {
		result := work()
		j.mu.Lock()
		isNews := j.turn != turn || j.result != result
		j.isRunning, j.turn, j.result = false, turn, result
		j.mu.Unlock()
		if isNews {
			notify()
		}
	}()
	return true
}

// forget drops the last result.
func (j *job) forget() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.result = host.VolumeState{}
}
