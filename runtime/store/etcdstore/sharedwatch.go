package etcdstore

import (
	"context"
	"slices"
	"sort"
	"sync"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// historyBytes is how much of the latest commits a sharedWatch keeps for readers that lag, counted as they are stored.
const historyBytes = 1 << 20

// sharedWatch is one watch of etcd for all readers of a store, so that each commit is decoded once and its objects are in memory once.
// It runs while it has readers.
type sharedWatch struct {
	cancel  context.CancelFunc
	readers int // guarded by the lock of watchPool

	mu      sync.Mutex
	from    store.Revision // history has all commits after this one
	history []commit       // oldest first
	bytes   int
	changed chan struct{} // closed with the next commit, or at the end
	err     error         // why it has ended
}

// commit is a batch with the size of its values.
type commit struct {
	store.Batch
	bytes int
}

// watchPool has the sharedWatch of a store.
type watchPool struct {
	mu      sync.Mutex
	current *sharedWatch
}

// join returns the shared watch, which it starts after the present revision if there is none. leave has to be called afterwards.
func (p *watchPool) join(s *Store, present store.Revision) (w *sharedWatch, leave func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w = p.current; w == nil || w.ended() {
		ctx, cancel := context.WithCancel(context.Background())
		w = &sharedWatch{cancel: cancel, from: present, changed: make(chan struct{})}
		p.current = w
		go func() { w.end(s.follow(ctx, present, w.add)) }()
	}
	w.readers++
	return w, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if w.readers--; w.readers > 0 {
			return
		}
		if w.cancel(); p.current == w {
			p.current = nil
		}
	}
}

func (w *sharedWatch) add(c commit) (more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history, w.bytes = append(w.history, c), w.bytes+c.bytes
	for w.bytes > historyBytes && len(w.history) > 1 {
		w.from, w.bytes = w.history[0].Revision, w.bytes-w.history[0].bytes
		w.history[0], w.history = commit{}, w.history[1:]
	}
	close(w.changed)
	w.changed = make(chan struct{})
	return true
}

func (w *sharedWatch) end(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	close(w.changed)
}

func (w *sharedWatch) ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err != nil
}

// covers reports whether all commits after a revision are here, or will be.
func (w *sharedWatch) covers(after store.Revision) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return after >= w.from
}

// next waits for commits after a revision. It returns none if they are no longer here.
func (w *sharedWatch) next(ctx context.Context, after store.Revision) ([]commit, error) {
	for {
		w.mu.Lock()
		first := sort.Search(len(w.history), func(i int) bool { return w.history[i].Revision > after })
		all, missed, changed, err := slices.Clone(w.history[first:]), after < w.from, w.changed, w.err
		w.mu.Unlock()
		switch {
		case missed:
			return nil, nil
		case len(all) > 0:
			return all, nil
		case err != nil:
			return nil, err
		}
		if !chans.Wait(ctx, changed) {
			return nil, ctx.Err()
		}
	}
}
