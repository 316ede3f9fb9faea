package access

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// pacePerWorker, times the workers of a manager, is the pause after each batch to one of them. The first change after a quiet time goes out
// at once; in a storm a manager sends some hundred batches a second at most. maxPause is well below the 3 s for which
// tasks wait until all nodes know of their start or stop.
const pacePerWorker, maxPause = 10 * time.Millisecond, 400 * time.Millisecond

// watcher is the watch of a worker. It remembers which objects have changed, and from which version. So one that is
// slow misses the versions in between, and one that is up to date holds nothing.
type watcher struct {
	node  string
	dirty map[meta.Key]*record // what the worker has, if that is known; guarded by the lock of the feed
	wake  chan struct{}
}

// batch takes a worker to a revision.
type batch struct {
	revision  store.Revision
	steps     []step
	unhurried bool // nothing waits for nodes to apply VIPs
}

// step takes a worker from one version of an object to another. Both may be nil.
type step struct {
	key      meta.Key
	from, to *record
}

func (w *watcher) notify(n notice, previous *record) {
	if !n.concerns(w.node) {
		return
	}
	if _, ok := w.dirty[n.key]; !ok {
		w.dirty[n.key] = previous
	}
	chans.Notify(w.wake)
}

// watch sends batches until it fails. Each takes a worker from one revision of the store to a later one, with all that differs in its view.
// A batch without steps only says that the previous one's unhurried no longer holds.
func (f *feed) watch(ctx context.Context, node string, after store.Revision, emit func(batch) error) error {
	w := &watcher{node: node, dirty: map[meta.Key]*record{}, wake: make(chan struct{}, 1)}
	if err := f.subscribe(ctx, w, after); err != nil {
		return err
	}
	defer f.unsubscribe(w)
	wasUnhurried := false
	for {
		select {
		case <-w.wake:
		case <-f.done:
			return f.err
		case <-ctx.Done():
			return ctx.Err()
		}
		b, workers := f.take(w)
		if hurry := wasUnhurried && !b.unhurried; len(b.steps) == 0 && !hurry {
			continue
		}
		if err := emit(b); err != nil {
			return err
		}
		wasUnhurried = b.unhurried
		if len(b.steps) > 0 {
			f.pause(ctx, w, min(time.Duration(workers)*pacePerWorker, maxPause))
		}
	}
}

// In a storm, at least stormChanges objects change during a pause. It then lasts up to stormPauses times as long.
const stormChanges, stormPauses = 10, 3

// pause waits after a batch. In a storm most objects are about to change again, so it waits longer, unless a task waits
// for the workers.
func (f *feed) pause(ctx context.Context, w *watcher, length time.Duration) {
	for n := 0; n < stormPauses && delay.Sleep(ctx, length); n++ {
		f.mu.RLock()
		mayWait := len(w.dirty) >= stormChanges && f.waiting == 0
		f.mu.RUnlock()
		if !mayWait {
			return
		}
	}
}

func (f *feed) subscribe(ctx context.Context, w *watcher, after store.Revision) error {
	f.mu.RLock()
	behind := f.revision < after // the worker has listed at another manager
	f.mu.RUnlock()
	if behind {
		if err := f.catchUp(ctx); err != nil {
			return err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if after < f.from || after > f.revision {
		return store.ErrCompacted
	}
	for _, n := range f.log {
		if n.revision > after {
			w.notify(n, nil)
		}
	}
	f.watchers[w] = true
	return nil
}

func (f *feed) unsubscribe(w *watcher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.watchers, w)
}

// take returns the next batch of a watcher, and how many watchers there are.
func (f *feed) take(w *watcher) (b batch, watchers int) {
	f.mu.RLock() // enough for dirty: others change it only with the whole lock
	defer f.mu.RUnlock()
	steps := make([]step, 0, len(w.dirty))
	for key, from := range w.dirty {
		steps = append(steps, step{key, from, f.objects[key]})
	}
	slices.SortFunc(steps, func(a, b step) int { return compareKeys(a.key, b.key) })
	if len(steps) >= stormChanges {
		clear(w.dirty) // it is about to fill again
	} else {
		w.dirty = map[meta.Key]*record{}
	}
	return batch{f.revision, steps, f.waiting == 0}, len(f.watchers)
}

func compareKeys(a, b meta.Key) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}
