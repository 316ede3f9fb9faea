package leases

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// forever is the end of a lease that is no longer needed. The shim of its container has to be given a time.
const forever = 100 * 365 * 24 * time.Hour

// Volumes decides on the leases for local volumes, by their IDs.
type Volumes interface {
	// NeedsLease reports whether the writers of a volume need a lease now.
	NeedsLease(id string) bool
	// ConfirmWriter returns nil if a writer may have a lease that began before the call.
	ConfirmWriter(ctx context.Context, id string) error
}

// shortener is implemented by Volumes that may grant less than Lease.For.
type shortener interface {
	// GrantWriter is like ConfirmWriter, and returns how long the lease may last.
	GrantWriter(ctx context.Context, id string) (time.Duration, error)
}

// SetVolumes sets who decides on the leases for local volumes.
func (t *Table) SetVolumes(v Volumes) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.volumes = v
}

// Covers reports whether a container stops when its lease for a volume is not renewed.
func (t *Table) Covers(container, volume string) bool {
	t.mu.Lock() // a renewal may be about to lift it
	defer t.mu.Unlock()
	l, ok := t.Get(container)
	return ok && slices.Contains(l.Volumes, volume)
}

// confirmAll asks everybody who has a say in a lease. They are asked at once, since each may take most of the time.
// It returns the shortest length that was granted.
func (t *Table) confirmAll(ctx context.Context, l Lease, begins bool) (time.Duration, error) {
	t.mu.Lock()
	ask, volumes := t.confirm, t.volumes
	t.mu.Unlock()
	hasShares := len(l.Mounts) > 0 || len(l.Volumes) == 0
	if hasShares && ask == nil || len(l.Volumes) > 0 && volumes == nil {
		return 0, errors.New("cannot contact any manager yet")
	}
	failures := make([]error, len(l.Volumes)+1)
	lengths := slices.Repeat([]time.Duration{l.For}, len(failures))
	var all sync.WaitGroup
	for i, id := range l.Volumes {
		all.Go(func() {
			if s, ok := volumes.(shortener); ok {
				lengths[i], failures[i] = s.GrantWriter(ctx, id)
			} else {
				failures[i] = volumes.ConfirmWriter(ctx, id)
			}
		})
	}
	if hasShares {
		failures[len(l.Volumes)] = ask(ctx, l.Task, l.UID, begins)
	}
	all.Wait()
	return slices.Min(lengths), errors.Join(failures...)
}
