package etcd

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"

	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/store"
)

const (
	// progressInterval is how often etcd is checked for progress, in memory only.
	progressInterval = 500 * time.Millisecond
	// slowAfter is how long etcd may wait for its disk before workers are sent to another manager. They have to arrive
	// before a new leader suspects them.
	slowAfter = 2 * time.Second
	// stalledAfter is how long it may wait before requests fail, so that they go to another manager.
	stalledAfter = 5 * time.Second
)

// diskWatch notices that etcd waits for its disk. etcd does not: it goes on naming the leader that it knew last, which
// may be itself, and its watches stay open and silent.
type diskWatch struct {
	name, dir string
	tracked   func() // ends the tracking of a wait; only watchDisk uses it

	reading       atomic.Bool  // a read of the database has not returned yet
	revision      atomic.Int64 // what the last one returned
	ticking       atomic.Bool  // raft was running at the last check
	defragmenting atomic.Bool  // the database is locked on purpose

	mu         sync.Mutex
	waited     time.Duration   // counted in checks, so that a pause of this process adds nothing
	responsive context.Context // ends with a cause when the disk has stalled
	stall      context.CancelCauseFunc
	unwritable error // why the file system accepts no commits
}

func newDiskWatch(c Config) *diskWatch {
	d := &diskWatch{name: c.Name, dir: c.DataDir}
	d.responsive, d.stall = context.WithCancelCause(context.Background())
	return d
}

// watchDisk checks for progress until the member ends. A write to the log blocks raft's ticks, and a write to the
// database blocks reads.
func (i *instance) watchDisk(p *peers) {
	d, clock := i.disk, raftClockOf(i.server)
	defer d.untrack()
	for {
		if !d.reading.Swap(true) {
			go func() {
				d.revision.Store(i.server.KV().Rev())
				d.reading.Store(false)
			}()
		}
		if !idle.Wait(i.ended, progressInterval) {
			return
		}
		d.ticking.Store(clock.hasTicked())
		readable := !d.reading.Load() || d.defragmenting.Load()
		before := d.checkStalled()
		if d.ticking.Load() && readable {
			d.recordProgress()
		} else {
			// With no other manager to turn to, requests are better off waiting for a card that is merely busy.
			d.recordWait(stall.IsStalled() || !p.isOnlyVoter())
		}
		switch err := d.checkStalled(); {
		case err != nil && before == nil:
			i.log.Error(err, "The store is waiting for its disk; tasks keep running")
		case err == nil && before != nil:
			i.log.Info("The disk of the store responds again")
		}
	}
}

// recordWait records a check without progress.
func (d *diskWatch) recordWait(mayStall bool) {
	if d.tracked == nil {
		d.tracked = stall.Track() // so that the node finds out with a test write whether the disk is slow or stalled
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waited += progressInterval
	if d.waited >= stalledAfter && mayStall {
		d.stall(d.stallError())
	}
}

func (d *diskWatch) untrack() {
	if d.tracked != nil {
		d.tracked()
		d.tracked = nil
	}
}

func (d *diskWatch) recordProgress() {
	d.untrack()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waited = 0
	if d.responsive.Err() != nil {
		d.responsive, d.stall = context.WithCancelCause(context.Background())
	}
}

func (d *diskWatch) stallError() error {
	return fmt.Errorf("the disk of manager %s does not respond; check the device that holds %s", d.name, d.dir)
}

// untilStalled returns a context that ends with a cause when the disk stalls, or has ended if it is stalled now.
func (d *diskWatch) untilStalled() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.responsive
}

// checkStalled fails while the disk is stalled.
func (d *diskWatch) checkStalled() error {
	if cause := context.Cause(d.untilStalled()); cause != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, cause)
	}
	return nil
}

// state returns how long etcd has been waiting for the disk, and why the file system accepts no commits.
func (d *diskWatch) state() (waited time.Duration, unwritable error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waited, d.unwritable
}

func (d *diskWatch) setUnwritable(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unwritable = why
}

// CheckStalled fails while the disk does not respond. So do all reads, commits and watches.
func (srv *Server) CheckStalled() error { return srv.disk.checkStalled() }

// CheckDisk fails if nodes should use another manager, because the disk keeps this one from following the store or
// from taking their reports. It answers from memory.
func (srv *Server) CheckDisk() error {
	waited, unwritable := srv.disk.state()
	switch {
	case waited < slowAfter && unwritable == nil, srv.peers.isOnlyVoter():
		return nil
	case waited >= slowAfter:
		return fmt.Errorf("%w: %w", store.ErrUnavailable, srv.disk.stallError())
	case srv.leads(): // it hands over if it can; if all disks are full, nodes still have a manager to read from
		return nil
	}
	return fmt.Errorf("%w: manager %s cannot write: %v", store.ErrUnavailable, srv.config.Name, unwritable)
}

// raftClock is when raft last ticked. etcd keeps that in private fields; TestStalledLeader fails if they change.
type raftClock struct {
	mu     *sync.RWMutex
	latest *time.Time
	seen   time.Time
}

func raftClockOf(server *etcdserver.EtcdServer) *raftClock {
	node := reflect.ValueOf(server).Elem().FieldByName("r")
	return &raftClock{
		mu:     (*sync.RWMutex)(node.FieldByName("tickMu").UnsafePointer()),
		latest: (*time.Time)(node.FieldByName("latestTickTs").Addr().UnsafePointer()),
	}
}

// hasTicked reports whether there was a tick since it last did so. It never blocks.
func (c *raftClock) hasTicked() bool {
	if !c.mu.TryRLock() {
		return false
	}
	defer c.mu.RUnlock()
	before := c.seen
	c.seen = *c.latest
	return !c.seen.Equal(before)
}
