package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/idle"
)

const (
	// The kernel does not tell when a file system is about to fill up, so the pool is looked at: more often after a write.
	poolInterval, fillingInterval = time.Second, 100 * time.Millisecond
	// settleTime is how long a pool keeps room that it has just taken or begun to use, although its disk needs it.
	settleTime = 5 * time.Second
	// repairInterval is how soon a pool is tidied up, and how long it has to be empty before it is removed.
	repairInterval = time.Minute
)

var errPoolOff = errors.New("the node runs with --volume-pool off")

// PoolState is what a node reports about its automatic pool.
type PoolState struct {
	Obstacle string // why a new volume with a standby would get plain storage
	Fault    string // why an existing pool cannot be used
	// Unreserved means that the pool offers space that it could not get from the disk. It works until the disk is full.
	Unreserved bool
}

// poolKeeper creates, sizes and removes the automatic pool, and decides what goes into it.
type poolKeeper struct {
	*env
	isOff *bool  // Store.PoolOff
	sweep func() // completes interrupted removals

	poolState atomic.Value // PoolState
	poolMade  chan struct{}
	demanded  atomic.Value // poolDemand
	tidied    poolSpace    // at the last tidyPool
	started   atomic.Bool  // a task has started since then
	useMu     sync.Mutex
	unused    bool // the pool was empty at the last look, and nobody has asked for it since
}

// newPoolKeeper mounts the pool, if there is one.
func newPoolKeeper(e *env, isOff *bool, sweep func()) *poolKeeper {
	k := &poolKeeper{env: e, isOff: isOff, sweep: sweep, poolMade: make(chan struct{}, 1)}
	if err := k.mountPool(context.Background()); err != nil {
		k.poolState.Store(PoolState{Fault: err.Error()})
	}
	return k
}

func (k *poolKeeper) state() PoolState {
	state, _ := k.poolState.Load().(PoolState)
	return state
}

func (k *poolKeeper) demand() poolDemand {
	d, _ := k.demanded.Load().(poolDemand)
	return d
}

// usePool makes sure that there is a pool for the next minute.
func (k *poolKeeper) usePool() error {
	if *k.isOff {
		return errPoolOff
	}
	if fault := k.state().Fault; fault != "" {
		return errors.New(fault)
	}
	k.useMu.Lock()
	defer k.useMu.Unlock()
	k.unused = false
	defer chans.Notify(k.poolMade)
	return k.ensurePool(context.Background())
}

// rootFor returns the root for data of a volume that is new on this node. No volume fails for want of a pool.
func (k *poolKeeper) rootFor(v host.Volume) string {
	if !v.Pooled || *k.isOff || k.storageOf(k.dir) != v1.StoragePlain {
		return k.dir
	}
	err := errors.New("the disk has too little free space for it in a pool")
	// On a tight disk, the plain folder has what a pool must leave free.
	fitsPool := xfsimage.SizeFor(meta.Bytes(v.Used)) <= spaceOf(k.pool()).free+k.pool().Room()
	if fitsPool || k.hasPool() && CheckSpace(v.Used, k.dir) != nil {
		err = k.usePool()
	}
	if err != nil {
		k.warnPlain(v, err)
		return k.dir
	}
	_ = k.growPool(k.demand()) // before the first task starts; examinePool reports a failure
	return k.pool().Content()
}

// takeReplacement moves the kept data of a step into the pool, if it is to replace data that is or belongs there.
func (k *poolKeeper) takeReplacement(v host.Volume) {
	top, entry := k.find(v.ID()), filepath.Join(keptDir, v.Step.Data)
	isPooled := v.Pooled && !*k.isOff
	belongsInPool := isPooled && (k.inPool(top) || !mayExist(top))
	if from := k.find(entry); !belongsInPool || k.storageOf(from) != v1.StoragePlain || readMark(from).OwnDisk {
		return
	}
	err := k.usePool()
	if err == nil {
		err = k.relocate(context.Background(), entry)
	}
	if err != nil {
		k.warnPlain(v, err)
	}
}

// growForTask does not wait for the next look: a standby has little free, and a database preallocates as it starts.
func (k *poolKeeper) growForTask(id string) {
	if !k.inPool(k.find(id)) {
		return
	}
	k.started.Store(true)
	demand := k.demand()
	demand.onlyCopies, demand.starting = false, true
	if spaceOf(k.pool()).growth(demand) > 0 {
		_ = k.growPool(demand) // examinePool reports a failure
	}
}

func (k *poolKeeper) warnPlain(v host.Volume, cause error) {
	k.warn(v.Name, "PlainStorage", fmt.Sprintf("it is on plain storage, where each copy reads every changed file whole: %v", cause))
}

// keep is Store.KeepPool. After a call of arm, the next write to a directory's disk notifies written.
func (k *poolKeeper) keep(ctx context.Context, changed func(), arm func(dir string), written <-chan struct{}) {
	for failures := 0; ctx.Err() == nil; {
		before, state := k.state(), k.examinePool(ctx)
		if k.poolState.Store(state); state != before {
			changed()
			k.notify()
		}
		if state.Fault != "" {
			failures++
			delay.Sleep(ctx, delay.Backoff(failures, poolInterval, repairInterval))
			continue
		}
		if before.Fault != "" {
			k.resumePool()
		}
		if failures = 0; k.hasPool() {
			k.followPool(ctx, arm, written)
			continue
		}
		select {
		case <-ctx.Done():
		case <-k.poolMade:
		case <-idle.Next(repairInterval):
		}
	}
}

func (k *poolKeeper) examinePool(ctx context.Context) (state PoolState) {
	if err := k.mountPool(ctx); err != nil {
		state.Fault = err.Error()
	} else if k.hasPool() {
		err := k.growPool(k.demand())
		if state.Unreserved = err != nil; state.Unreserved && !k.state().Unreserved {
			k.log.Error(err, "cannot reserve space for the automatic pool")
		}
	}
	if k.storageOf(k.dir) != v1.StoragePlain {
		return state
	}
	if *k.isOff {
		state.Obstacle = errPoolOff.Error()
	} else if err := k.poolObstacle(); err != nil {
		state.Obstacle = err.Error()
	}
	return state
}

// resumePool does for a pool that is mounted late what the start has done for the plain folder.
func (k *poolKeeper) resumePool() {
	snapshots := k.snapshots.Load()
	go func() {
		if snapshots != nil {
			snapshots.recoverAll()
		}
		k.sweep()
	}()
}

// followPool resizes the pool for one repairInterval, and then tidies up. It returns early if the pool fails.
func (k *poolKeeper) followPool(ctx context.Context, arm func(dir string), written <-chan struct{}) {
	before := spaceOf(k.pool())
	lowest, lastGrown := before.data(), time.Now()
	for end := time.Now().Add(repairInterval); time.Now().Before(end); {
		arm(k.pool().MountPoint())
		now, demand, pause := spaceOf(k.pool()), k.demand(), poolInterval
		lowest = min(lowest, now.data())
		demand.recent = now.data() - lowest
		isFilling := now.data()-before.data() > now.free/100
		if isFilling || now.data()+now.free > before.data()+before.free {
			lastGrown, pause = time.Now(), fillingInterval
		}
		switch { // examinePool reports a failure that lasts
		case now.growth(demand) > 0:
			_ = k.growPool(demand)
		case now.surplus(now.share(demand)) > 0 && time.Since(lastGrown) > settleTime:
			_ = k.shrinkPool(demand)
		}
		before = now
		select {
		case <-ctx.Done():
		case <-idle.Next(pause):
		case <-written:
			idle.Wait(ctx, fillingInterval)
		}
		if ctx.Err() != nil || len(k.roots()) == 1 {
			return
		}
	}
	if err := k.tidyPool(); err != nil {
		k.log.Error(err, "cannot free unused space of the automatic pool")
	}
}

// tidyPool gives unused space back, and removes the pool if it was already empty the last time.
func (k *poolKeeper) tidyPool() error {
	if k.discardAbandoned() {
		go k.sweep()
	}
	k.useMu.Lock()
	defer k.useMu.Unlock()
	entries, _, err := k.poolEntries()
	wasUnused := k.unused
	if k.unused = err == nil && len(entries) == 0; !k.unused || !wasUnused {
		return errors.Join(err, k.shrinkUnlessFilling())
	}
	return k.removeEmptyPool()
}

// shrinkUnlessFilling leaves a restore, a copy or a new task the room that was made for it.
func (k *poolKeeper) shrinkUnlessFilling() error {
	const trickle = 16 << 20
	was, now := k.tidied, spaceOf(k.pool())
	k.tidied = now
	if k.started.Swap(false) {
		return nil
	}
	if hasGrown := now.free+now.used-now.given > was.free+was.used-was.given; hasGrown || now.free < was.free-trickle {
		return nil
	}
	return k.shrinkPool(k.demand())
}

// promiseSizes lets the pool grow to the sizes of the volumes in it.
func (k *poolKeeper) promiseSizes(all []host.Volume) {
	demand := poolDemand{onlyCopies: len(all) > 0}
	for _, v := range all {
		isNew := v.Pooled && !v.Made || v.Conversion.Operation != 0
		if isNew || k.inPool(k.find(v.ID())) || k.inPool(k.copyDir(v.ID())) {
			demand.promised += meta.Bytes(min(v.Size, 1<<50))
			demand.onlyCopies = demand.onlyCopies && v.Move == host.MoveFollow
		}
	}
	k.demanded.Store(demand)
}

// hides reports whether the data of a volume is out of reach with the pool.
func (k *poolKeeper) hides(id string) bool {
	return k.state().Fault != "" && k.inPool(k.find(id))
}
