package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/cachestore"
	"warren.io/warren/runtime/store/delta"
)

func dropDigests(m proto.Message) {
	if r, ok := m.(*rpc.ListRequest); ok {
		r.Digests = nil
	}
}

// Two stores use the same revisions for different changes, as if one was restored from a backup of the other.
func TestRelistEqualsList(t *testing.T) {
	t.Parallel()
	current, earlier := newWorkerCopy(t, func(proto.Message) {}), newWorkerCopy(t, dropDigests)
	rng := rand.New(rand.NewPCG(1, 1))
	for range 40 {
		for _, c := range []*workerCopy{current, earlier} {
			for range 3 {
				commit(t, c.store, randomOp(rng))
			}
		}
		if rng.IntN(2) == 0 {
			current.objects, earlier.objects = earlier.objects, current.objects
		}
		for _, c := range []*workerCopy{current, earlier} {
			c.connect()
			c.expectEqual()
		}
	}
}

func TestRelistComparesContent(t *testing.T) {
	t.Parallel()
	c := newWorkerCopy(t, func(proto.Message) {})
	same, differs, foreign := updatedVIP("same", 0), updatedVIP("differs", 0), taskOn("w2", "foreign", "")
	same.Metadata.Generation = 3
	rev := commit(t, c.store, put(same), put(differs), put(foreign))
	c.connect()
	c.objects[same.Key()] = delta.WithVersion(c.objects[same.Key()], rev+1000, 1)
	c.objects[differs.Key()] = meta.WithRevision(updatedVIP("differs", 1), rev, rev)
	c.objects[foreign.Key()] = meta.WithRevision(foreign, rev, rev) // the right digest of what it may not see
	c.connect()
	c.expectEqual()
}

func TestRestartedWorkerReceivesOnlyChanges(t *testing.T) {
	t.Parallel()
	const services = 100
	c, anchor, dir := newWorkerCopy(t, func(proto.Message) {}), meta.New[v1.Cluster](v1.ClusterName), t.TempDir()
	commit(t, c.store, put(anchor))
	for i := range services {
		name := fmt.Sprint("s", i)
		commit(t, c.store, put(aService(name)), put(updatedVIP(name, 0)), put(taskOn("w1", name, "runs")))
	}
	start := func() (bytes int64) {
		cache := cachestore.Open(cachestore.Config{Dir: dir, Node: "w1", Kinds: v1.Kinds, Remote: c.remote, Log: logr.Discard(),
			Anchor: anchor.Key(), CheckAnchor: func(meta.Object) error { return nil }, StartTimeout: time.Hour})
		ctx, stop := context.WithTimeout(t.Context(), soon)
		go func() { defer stop(); _ = cache.Await(ctx) }()
		cache.Run(ctx)
		have, _, err1 := cache.List(t.Context())
		want, _, err2 := c.worker.List(t.Context())
		equal := func(a, b meta.Object) bool { return meta.EqualExcept(a, b, "metadata.revision") }
		if err := errors.Join(err1, err2); err != nil || !slices.EqualFunc(have, want, equal) {
			t.Fatalf("the worker's %d objects differ from the manager's %d: %v", len(have), len(want), err)
		}
		return c.wire.listed.Swap(0)
	}
	first := start()
	commit(t, c.store, put(updatedVIP("s0", 1)), put(taskOn("w2", "s1", "")),
		store.Op{Verb: store.Delete, Key: aService("s2").Key(), Guard: store.Any})
	second := start()
	t.Logf("%d bytes at the first start, %d at the second", first, second)
	if n := second / (3 * services); n > 30 {
		t.Errorf("the second list takes %d bytes for each object, want at most 30", n)
	}
}

func TestRelistSendsNoDigestsWhileListsFail(t *testing.T) {
	t.Parallel()
	c := newWorkerCopy(t, func(m proto.Message) {
		if r, ok := m.(*rpc.ListRequest); ok {
			r.Filter = &rpc.Filter{Labels: "("}
		}
	})
	_, _, err := delta.Relist(t.Context(), c.remote, slices.Repeat([]meta.Object{aService("web")}, 100))
	if n := c.wire.listed.Load(); err == nil || n > 20 {
		t.Errorf("error = %v after %d bytes, want an error after at most 20", err, n)
	}
}

func TestRelistRejectsMalformedMessages(t *testing.T) {
	t.Parallel()
	c := newWorkerCopy(t, func(m proto.Message) {
		if r, ok := m.(*rpc.ListResponse); ok && len(r.GetUnchanged()) > 0 {
			r.Unchanged[0].Index = 99
		}
	})
	c.connect()
	_, _, err := delta.Relist(t.Context(), c.remote, slices.Collect(maps.Values(c.objects)))
	if err == nil || !strings.Contains(err.Error(), "digest 99") {
		t.Errorf("error = %v, want one about digest 99", err)
	}
	for _, size := range []int{delta.DigestSize + 1, delta.DigestSize * (delta.MaxDigests + 1)} {
		in, err := c.wire.manager.List(t.Context(), &rpc.ListRequest{Digests: make([]byte, size)})
		if err == nil {
			_, err = in.Recv()
		}
		if got, _ := rpc.FromStatus(err); !errors.Is(got, rpc.ErrInvalid) {
			t.Errorf("%d bytes of digests: %v, want %v", size, err, rpc.ErrInvalid)
		}
	}
}
