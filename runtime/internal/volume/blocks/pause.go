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

// PauseError says that a consistent copy would freeze the writers for too long.
type PauseError struct {
	Limit time.Duration
	// Reflinks means that the file system shares blocks already, so that another one is no remedy.
	Reflinks bool
}

// Error implements error. The text has no measurements, so that a status that quotes it stays the same.
func (e *PauseError) Error() string {
	remedy := "its files in use are too large for a file system that cannot share blocks; " +
		"start the node with `warren run --volume-pool SIZE`, or keep its volumes on XFS or Btrfs"
	if e.Reflinks {
		remedy = "its files are too many, too fragmented, or written faster than the disk can follow; " +
			"split the volume, defragment it (xfs_fsr, btrfs filesystem defragment), or try again under less load"
	}
	return fmt.Sprintf("a consistent copy would pause the volume's tasks for more than %s: %s", e.Limit, remedy)
}

// Freeze calls freeze, and has it return e once the work has taken e.Limit, even if that hangs in a system call.
// It returns only after the work has ended.
func (e *PauseError) Freeze(
	ctx context.Context,
	freeze func(context.Context, func(context.Context) error) (time.Duration, error),
	work func(context.Context) error,
) (time.Duration, error) {
	var working sync.WaitGroup
	defer working.Wait()
	return freeze(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeoutCause(ctx, e.Limit, e)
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

// Allow reports whether a pause is worth trying, for so many bytes in changed files.
func (p *Pauses) Allow(limit time.Duration, busy int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.failed[limit]
	return !time.Now().Before(last.retry) || busy < last.busy/2
}

// Record notes the outcome of a pause. A single overrun may be an accident, and delays nothing.
func (p *Pauses) Record(limit time.Duration, busy int64, err error) {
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
