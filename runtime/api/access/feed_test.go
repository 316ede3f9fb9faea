package access

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// follower is a worker's copy of its view.
type follower struct {
	t       *testing.T
	objects map[meta.Key]meta.Object
	batches <-chan store.Batch
}

func follow(t *testing.T, s store.Store) *follower {
	t.Helper()
	all, rev, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{t, map[meta.Key]meta.Object{}, s.Watch(t.Context(), rev)}
	for _, o := range all {
		f.objects[o.Key()] = o
	}
	return f
}

// catchUp changes the Cluster, reads until that arrives, and returns the other objects that it was told of.
func (f *follower) catchUp(mem store.Store) string {
	f.t.Helper()
	key, mark := meta.Key{Kind: "Cluster", Name: v1.ClusterName}, fmt.Sprint(rand.Int())
	change(f.t, mem, key, func(c *v1.Cluster) { c.Metadata.Annotate("mark", mark) })
	var told []string
	for f.objects[key].Meta().Annotations["mark"] != mark {
		b := <-f.batches
		if b.Err != nil || len(b.Changes) == 0 {
			f.t.Fatalf("batch without changes: %+v", b)
		}
		for _, c := range b.Changes {
			if f.objects[c.Key] = c.Object; c.Object == nil {
				delete(f.objects, c.Key)
			}
			if c.Key != key {
				told = append(told, c.Key.String())
			}
		}
	}
	slices.Sort(told)
	return strings.Join(slices.Compact(told), " ")
}

func mustCommit(t *testing.T, s store.Store, ops ...store.Op) {
	t.Helper()
	if _, err := s.Commit(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
}

func remove(kind, name string) store.Op {
	return store.Op{Verb: store.Delete, Key: meta.Key{Kind: kind, Name: name}, Guard: store.Any}
}

func TestWorkerIsSentOnlyWhatChangesItsView(t *testing.T) {
	mem, w := asWorker()
	f := follow(t, w)
	web := meta.Key{Kind: "Service", Name: "web"}
	expect := func(after, want string) {
		t.Helper()
		if got := f.catchUp(mem); got != want {
			t.Errorf("after %s it was sent %q, want %q", after, got, want)
		}
	}
	change(t, mem, meta.Key{Kind: "Task", Name: "web-2-2"}, func(o *v1.Task) { o.Status.Message = "x" })
	change(t, mem, meta.Key{Kind: "Task", Name: "web-3-3"}, func(o *v1.Task) { o.Status.Message = "x" })
	change(t, mem, meta.Key{Kind: "Token", Name: "aaaaaaaa"}, func(o *v1.Token) { o.Status.Used = 1 })
	change(t, mem, meta.Key{Kind: "Event", Name: "task.web-2-2.started"}, func(o *v1.Event) { o.Status.Count++ })
	change(t, mem, meta.Key{Kind: "Node", Name: "w2"}, func(o *v1.Node) { o.Status.Kernel = "7" })
	change(t, mem, web, func(o *v1.Service) {
		o.Status.Ready, o.Status.Unready, o.Spec.Env, o.Metadata.Generation = 1, 2, nil, 7
	})
	mustCommit(t, mem, remove("Task", "web-2-2"), remove("Delivery", "d2"))
	expect("changes that do not concern it", "")

	change(t, mem, meta.Key{Kind: "Task", Name: "web-3-3"}, func(o *v1.Task) { o.Spec.Node = "w1" })
	change(t, mem, meta.Key{Kind: "Node", Name: "w2"}, func(o *v1.Node) { o.Status.Subnet = "10.0.2.0/24" })
	change(t, mem, web, func(o *v1.Service) { o.Spec.Image = "web:2" })
	mustCommit(t, mem, remove("Task", "web-1-1"))
	expect("changes that concern it", "Node/w2 Service/web Task/web-1-1 Task/web-3-3")

	shop := meta.New[v1.Service]("shop")
	shop.Spec.DependsOn = []v1.Dependency{{Service: "web"}}
	mustCommit(t, mem, store.CreateOp(shop))
	expect("a new dependency", "Service/shop Service/web")
	if s := f.objects[web].(*v1.Service).Status; s.Unready != 2 {
		t.Errorf("of a service that another waits for it knows %+v", s)
	}
	change(t, mem, web, func(o *v1.Service) { o.Status.Completed = 1 })
	expect("progress that a service waits for", "Service/web")
}

// However changes are merged, a worker that watches ends with what a new one would list.
func TestWatchOfWorkerLeadsToItsList(t *testing.T) {
	mem, w := asWorker()
	f, rng := follow(t, w), rand.New(rand.NewPCG(1, 1))
	for range 30 {
		for range rng.IntN(40) {
			name, node := fmt.Sprint("o", rng.IntN(3)), fmt.Sprint("w", rng.IntN(3))
			service := meta.New[v1.Service](name)
			service.Status.Completed, service.Spec.DependsOn = rng.IntN(3), []v1.Dependency{{Service: fmt.Sprint("o", rng.IntN(4))}}
			o := []meta.Object{aTask(name, node), aVolume(name, node), service, anEvent(node, "Task", name), meta.New[v1.VIP](name)}[rng.IntN(5)]
			op := store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
			if _, err := mem.Get(t.Context(), o.Key()); err == nil && rng.IntN(3) == 0 {
				op = remove(o.Key().Kind, o.Key().Name)
			}
			mustCommit(t, mem, op)
		}
		f.catchUp(mem)
		want, _, err := testNodes(mem).workerView("w1").List(t.Context())
		if err != nil || len(want) != len(f.objects) {
			t.Fatalf("it has %d objects, want %d: %v", len(f.objects), len(want), err)
		}
		for _, o := range want {
			if have := f.objects[o.Key()]; !sameButVersion(have, o) {
				t.Fatalf("it has %+v, want %+v", have, o)
			}
		}
	}
}

// countingStore counts what is asked of a store, and can be cut off.
type countingStore struct {
	store.Store
	gets, watches atomic.Int64
	cut           atomic.Bool
}

func (c *countingStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	c.gets.Add(1)
	return c.Store.Get(ctx, key)
}

func (c *countingStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if c.cut.Load() {
		return nil, 0, store.ErrUnavailable
	}
	return c.Store.List(ctx)
}

func (c *countingStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	c.watches.Add(1)
	return c.Store.Watch(ctx, after)
}

func TestWorkersShareOneWatch(t *testing.T) {
	mem := fleet()
	counted := &countingStore{Store: mem}
	nodes, vip := testNodes(counted), meta.Key{Kind: "VIP", Name: "web"}
	var texts []*byte
	for i := range 10 {
		w := nodes.workerView(fmt.Sprint("w", i))
		f := follow(t, w)
		f.catchUp(mem)
		text, err := store.Encode(w, f.objects[vip])
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, &text[0])
	}
	if watches, encoded := counted.watches.Load(), len(slices.Compact(texts)); watches != 1 || encoded != 1 {
		t.Errorf("10 workers need %d watches and %d encodings", watches, encoded)
	}

	w := nodes.workerView("w1")
	task := meta.CloneOf(follow(t, w).objects[meta.Key{Kind: "Task", Name: "web-1-1"}].(*v1.Task))
	task.Status.Message = "runs"
	mustCommit(t, w, store.UpdateOp(task), store.CreateOp(anEvent("w1", "Node", "w1")))
	if n := counted.gets.Load(); n != 0 {
		t.Errorf("a report needs %d reads from a majority", n)
	}
	if _, err := w.Commit(t.Context(), store.UpdateOp(task)); !errors.Is(err, store.ErrConflict) {
		t.Errorf("a report on an old version: %v", err)
	}
}

func TestWorkerGetsNoOldAnswer(t *testing.T) {
	counted := &countingStore{Store: fleet()}
	nodes := testNodes(counted)
	for _, cut := range []bool{true, false, true} { // before the feed has begun, and afterwards
		counted.cut.Store(cut)
		if _, _, err := nodes.workerView("w1").List(t.Context()); cut != errors.Is(err, store.ErrUnavailable) {
			t.Errorf("cut off %t: %v", cut, err)
		}
		_ = nodes.feed.await(t.Context(), 0) // until it has begun or failed
	}
	counted.cut.Store(false)
	for _, after := range []store.Revision{1, 1000} {
		if b := <-nodes.workerView("w1").Watch(t.Context(), after); !errors.Is(b.Err, store.ErrCompacted) {
			t.Errorf("watch after revision %d: %+v", after, b)
		}
	}
}
