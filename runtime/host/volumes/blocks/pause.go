package blocks

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// DefaultMaxPause is how long writers may be frozen unless the caller says otherwise.
const DefaultMaxPause = 5 * time.Second

const (
	maxPasses = 6
	// shortPause is a pause that is not worth another pass.
	shortPause = 50 * time.Millisecond
	// spoolMemory is how much of the last pass is held back in memory.
	spoolMemory = 8 << 20
)

// PauseError says that a consistent copy would freeze the writers for too long.
type PauseError struct {
	Limit time.Duration
	// Reflinks means that the file system shares blocks already, so that another one is no remedy.
	Reflinks bool
}

// Error implements error. The text has no measurements, so that a status that quotes it stays the same.
func (e *PauseError) Error() string {
	remedy := "its files in use are too large for a file system that cannot share blocks; " +
		"run `warrenctl volume convert`, or keep the volumes of the node on XFS or Btrfs"
	if e.Reflinks {
		remedy = "its files are too many, too fragmented, or written faster than the disk can follow; " +
			"split the volume, defragment it (xfs_fsr, btrfs filesystem defragment), or try again under less load"
	}
	return fmt.Sprintf("a consistent copy would pause the volume's tasks for more than %s: %s", e.Limit, remedy)
}

// Freezer decides for one copy of a tree how many passes are made while its writers run, and freezes them for the last one.
type Freezer struct {
	Limit  time.Duration
	Pauses *Pauses

	passes   int
	forecast Forecast // the last one
	busy     int64    // as given to Check
	reflinks bool
}

// Forecast describes the pass that would come next.
type Forecast struct {
	Pause time.Duration // if it were the last one
	Fits  bool          // that is likely to stay within the limit
	Work  int64         // what it has to do, in a unit of the caller's choice
	Sent  int64         // bytes that the pass before it has sent, if the last one has to hold such data back
}

// NeedsPass reports whether another pass should be made before the writers are frozen.
// It helps if there is less to do than before, or if the sink is catching up with the writers.
func (f *Freezer) NeedsPass(next Forecast) bool {
	n, before := f.passes, f.forecast
	f.passes, f.forecast = n+1, next
	calming := next.Pause > shortPause && next.Work < before.Work*3/4
	catchingUp := next.Sent > spoolMemory && (n == 1 || next.Sent < before.Sent*3/4)
	unmeasured := n == 0 || !next.Fits && n < 3 // the first pass finds the caches cold
	return n < maxPasses && (calming || catchingUp || unmeasured)
}

// Check returns a PauseError unless a pause is worth trying, for so many bytes in changed files.
func (f *Freezer) Check(busy int64, reflinks bool) error {
	f.busy, f.reflinks = busy, reflinks
	if !f.forecast.Fits || !f.Pauses.allow(f.Limit, busy) {
		return f.tooLong()
	}
	return nil
}

func (f *Freezer) tooLong() error { return &PauseError{Limit: f.Limit, Reflinks: f.reflinks} }

// Freeze calls freeze, and has it return a PauseError once the work has reached the limit, even if that hangs in a system call.
// It returns only after the work has ended.
func (f *Freezer) Freeze(
	ctx context.Context,
	freeze func(context.Context, func(context.Context) error) (time.Duration, error),
	work func(context.Context) error,
) (pause time.Duration, err error) {
	defer func() { f.Pauses.record(f.Limit, f.busy, err) }()
	var working sync.WaitGroup
	defer working.Wait()
	return freeze(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeoutCause(ctx, f.Limit, f.tooLong())
		defer cancel()
		done := make(chan error, 1)
		working.Go(func() { done <- work(ctx) })
		select {
		case err := <-done:
			if err == nil || ctx.Err() == nil {
				return err
			}
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	})
}

// Pauses keeps the writers of a tree from being frozen in vain again and again when predictions are wrong.
// The zero value is ready for use.
type Pauses struct {
	mu     sync.Mutex
	failed map[time.Duration]overrun // by the limit
}

// overrun is a pause that reached its limit.
type overrun struct {
	busy  int64 // bytes in changed files
	retry time.Time
	wait  time.Duration // after the next one
}

func (p *Pauses) allow(limit time.Duration, busy int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.failed[limit]
	return !time.Now().Before(last.retry) || busy < last.busy/2
}

// record notes the outcome of a pause. A single overrun may be an accident, and delays nothing.
func (p *Pauses) record(limit time.Duration, busy int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failed, limit)
	}
	if _, overran := errors.AsType[*PauseError](err); !overran {
		return
	}
	if p.failed == nil {
		p.failed = map[time.Duration]overrun{}
	}
	wait := p.failed[limit].wait
	p.failed[limit] = overrun{busy: busy, retry: time.Now().Add(wait), wait: min(2*wait+30*time.Second, time.Hour)}
}
