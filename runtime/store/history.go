package store

import (
	"context"
	"sync"

	"warren.io/warren/runtime/internal/chans"
)

// History has the latest commits of a store in memory, for its watchers. Each commit has the revision after that of the one before.
type History struct {
	size int

	mu      sync.Mutex
	rev     Revision // of the latest commit
	log     []Batch  // oldest first
	changed chans.Signal
}

// NewHistory returns a history that begins after a revision, and keeps at least so many commits.
func NewHistory(after Revision, size int) *History {
	return &History{size: size, rev: after}
}

// Add adds a commit.
func (h *History) Add(b Batch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rev, h.log = b.Revision, append(h.log, b)
	if len(h.log) > 2*h.size {
		h.log = append([]Batch(nil), h.log[len(h.log)-h.size:]...)
	}
	h.changed.Broadcast()
}

// Compact removes all commits, as stores on disk do from time to time.
func (h *History) Compact() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.log = nil
}

// Since returns the commits after a revision, or ErrCompacted. It is Watch without goroutines, for the simulation.
func (h *History) Since(after Revision) ([]Batch, error) {
	all, _, err := h.since(after)
	return all, err
}

// since also returns a channel that is closed with the next commit.
func (h *History) since(after Revision) ([]Batch, <-chan struct{}, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := int(h.rev - after)
	if n < 0 || n > len(h.log) {
		return nil, nil, ErrCompacted
	}
	return h.log[len(h.log)-n:], h.changed.Next(), nil
}

// Watch implements Store.
func (h *History) Watch(ctx context.Context, after Revision) <-chan Batch {
	out := make(chan Batch)
	go func() {
		defer close(out)
		for {
			batches, changed, err := h.since(after)
			if err != nil {
				batches = []Batch{{Err: err}}
			}
			for _, b := range batches {
				if !chans.Send(ctx, out, b) {
					return
				}
				after = b.Revision
			}
			if err != nil {
				return
			}
			if len(batches) > 0 {
				continue
			}
			if !chans.Wait(ctx, changed) {
				return
			}
		}
	}()
	return out
}
