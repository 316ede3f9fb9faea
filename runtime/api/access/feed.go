package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// feed follows the store once for all workers of a manager. It answers their lists from memory, and tells each only of what has changed in
// its view. So a commit costs as much as the workers whom it concerns, and what all of them get is encoded once.
type feed struct {
	source store.Store
	cancel context.CancelFunc
	done   chan struct{} // closed when it has ended; err is set then
	err    error
	deltas delta.Cache

	mu       sync.RWMutex
	revision store.Revision // -1 before the first list
	advanced chans.Signal   // when revision changes
	objects  map[meta.Key]*record
	awaited  map[string]int // how many objects depend on each service
	from     store.Revision // log has all changes after this revision
	log      []notice       // oldest first; for the gap between the list of a worker and its watch
	watchers map[*watcher]bool
	waiting  int // how many objects may wait for nodes to apply VIPs
}

// record is an object of a kind that workers see.
type record struct {
	object meta.Object
	shared meta.Object                  // what every worker sees of it, or nil
	encode func() ([]byte, error)       // of shared
	digest func() (delta.Digest, error) // of shared
}

// seenBy returns what a worker sees of a record, which may be nil.
func (r *record) seenBy(node string) meta.Object {
	switch {
	case r == nil:
		return nil
	case slices.Contains(kinds.Readers(r.object), node):
		return r.object
	}
	return r.shared
}

// encodeFor returns the same as JSON.
func (r *record) encodeFor(node string) ([]byte, error) {
	o := r.seenBy(node)
	if o == nil {
		return nil, nil
	}
	if o == r.shared {
		return r.encode()
	}
	return meta.Encode(o)
}

// notice says for whom an object has changed.
type notice struct {
	revision store.Revision
	key      meta.Key
	everyone bool
	nodes    []string
}

func (n notice) concerns(node string) bool { return n.everyone || slices.Contains(n.nodes, node) }

// minLog is how many notices are kept at least.
const minLog = 4096

func startFeed(source store.Store) *feed {
	ctx, cancel := context.WithCancel(context.Background())
	f := &feed{source: source, cancel: cancel, done: make(chan struct{}), revision: -1,
		objects: map[meta.Key]*record{}, awaited: map[string]int{}, watchers: map[*watcher]bool{}}
	go func() {
		defer close(f.done)
		defer cancel()
		if f.err = f.follow(ctx); ctx.Err() != nil {
			f.err = errFeedEnded
		}
	}()
	return f
}

var errFeedEnded = fmt.Errorf("%w: this manager is stopping", store.ErrUnavailable)

func (f *feed) follow(ctx context.Context) error {
	all, rev, err := f.source.List(ctx)
	if err != nil {
		return err
	}
	first := store.Batch{Revision: rev}
	for _, o := range all {
		first.Changes = append(first.Changes, store.Change{Key: o.Key(), Object: o})
	}
	f.apply(first)
	for b := range f.source.Watch(ctx, rev) {
		if b.Err != nil {
			return b.Err
		}
		f.apply(b)
	}
	return errFeedEnded
}

func (f *feed) apply(b store.Batch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first := f.revision < 0
	f.revision = b.Revision
	for _, c := range b.Changes {
		if slices.Contains(workerKinds, c.Key.Kind) {
			f.set(c.Key, c.Object)
		}
	}
	if first {
		f.from, f.log = b.Revision, nil
	}
	if old := len(f.log) - minLog; old > minLog {
		f.from, f.log = f.log[old-1].revision, slices.Clone(f.log[old:])
	}
	f.advanced.Broadcast()
}

// set takes the new state of an object, nil for one that was deleted.
func (f *feed) set(key meta.Key, o meta.Object) {
	var old, now record
	previous := f.objects[key]
	if previous != nil {
		old = *previous
	}
	n := notice{revision: f.revision, key: key, nodes: slices.Concat(kinds.Readers(old.object), kinds.Readers(o))}
	now.object, now.shared = o, f.share(o)
	if n.everyone = !sameButVersion(old.shared, now.shared); !n.everyone {
		now.shared, now.encode, now.digest = old.shared, old.encode, old.digest
	} else if shared := now.shared; shared != nil {
		// Later records inherit these functions. If those referred to now, they would keep an outdated object alive.
		now.encode = sync.OnceValues(func() ([]byte, error) { return meta.Encode(shared) })
		now.digest = sync.OnceValues(func() (delta.Digest, error) { return delta.DigestOf(shared) })
	}
	if f.objects[key] = &now; o == nil {
		delete(f.objects, key)
	}
	if n.everyone || len(n.nodes) > 0 {
		f.log = append(f.log, n)
		for w := range f.watchers {
			w.notify(n, previous)
		}
	}
	if old.object != o {
		f.countDependencies(o, 1)
		f.countDependencies(old.object, -1)
		f.countWaiting(old.object, o)
	}
}

// mayAwaitNodes reports whether an object can make the vip controller wait for all nodes to apply a turn: before it
// releases a task, or announces an address.
func mayAwaitNodes(o meta.Object) bool {
	switch o := o.(type) {
	case *v1.Task:
		return !o.Metadata.Deleted.IsZero() && o.Status.Ready && !o.Status.Released
	case *v1.VIP:
		return len(o.Spec.Others) > 0
	}
	return false
}

func (f *feed) countWaiting(old, now meta.Object) {
	if mayAwaitNodes(now) {
		if f.waiting == 0 {
			for w := range f.watchers {
				chans.Notify(w.wake)
			}
		}
		f.waiting++
	}
	if mayAwaitNodes(old) {
		f.waiting--
	}
}

// share returns what every worker is sent of an object. How far a service is changes all the time, and matters only if another waits for it.
func (f *feed) share(o meta.Object) meta.Object {
	shared := kinds.Shared(o)
	if s, ok := shared.(*v1.Service); ok && f.awaited[s.Metadata.Name] == 0 {
		s.Status.Desired, s.Status.Unready, s.Status.Completed = 0, 0, 0
	}
	return shared
}

func (f *feed) countDependencies(o meta.Object, add int) {
	for _, on := range v1.OnServices(v1.DependenciesOf(o)) {
		before := f.awaited[on.Service]
		if f.awaited[on.Service] += add; before+add == 0 {
			delete(f.awaited, on.Service)
		}
		if r := f.objects[meta.Key{Kind: v1.ServiceKind.Name, Name: on.Service}]; r != nil && (before == 0 || before+add == 0) {
			f.set(r.object.Key(), r.object)
		}
	}
}

// sameButVersion reports whether two objects, which may be nil, differ at most in their revision and generation.
func sameButVersion(a, b meta.Object) bool {
	if a == nil || b == nil {
		return a == b
	}
	return meta.EqualExcept(a, b, "metadata.revision", "metadata.generation")
}

// await waits until the feed has reached a revision.
func (f *feed) await(ctx context.Context, rev store.Revision) error {
	for {
		f.mu.RLock()
		reached, advanced := f.revision >= rev, f.advanced.Next()
		f.mu.RUnlock()
		if reached {
			return nil
		}
		select {
		case <-advanced:
		case <-f.done:
			return f.err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// catchUp waits until the feed has all that is committed now. It fails on a manager without a majority, which must not give an old answer.
func (f *feed) catchUp(ctx context.Context) error {
	_, rev, err := store.ListRaw(ctx, f.source, v1.ClusterKind.Name)
	if err != nil {
		return err
	}
	return f.await(ctx, rev)
}

// list returns all that a worker sees.
func (f *feed) list(ctx context.Context, node string) ([]meta.Object, store.Revision, error) {
	if err := f.catchUp(ctx); err != nil {
		return nil, 0, err
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	var out []meta.Object
	for r := range maps.Values(f.objects) {
		if o := r.seenBy(node); o != nil {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b meta.Object) int { return compareKeys(a.Key(), b.Key()) })
	return out, f.revision, nil
}

// get returns the latest version that the feed has of an object, or nil.
func (f *feed) get(key meta.Key) meta.Object {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if r := f.objects[key]; r != nil {
		return r.object
	}
	return nil
}

// encode returns an object as JSON.
func (f *feed) encode(o meta.Object) ([]byte, error) {
	if r := f.sharing(o); r != nil {
		return r.encode()
	}
	return meta.Encode(o)
}

// sharing returns the record that shows an object to all workers, or nil.
func (f *feed) sharing(o meta.Object) *record {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if r := f.objects[o.Key()]; r != nil && r.shared == o {
		return r
	}
	return nil
}
