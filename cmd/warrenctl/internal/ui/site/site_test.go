package site

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

var web = meta.Key{Kind: v1.ServiceKind.Name, Name: "web"}

func open(t *testing.T, config server.Config) (s *Site, release func()) {
	s = New(t.Context(), &ctl.Program{Getenv: os.Getenv}, Local, ctltest.ServeSite(t, config), func() {})
	release = s.Use()
	ctltest.AwaitSite(t, "the first list", func() bool { return s.State().Snapshot != nil })
	return s, release
}

func put(t *testing.T, to store.Store, o meta.Object) store.Revision {
	revision, err := to.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

func has(s *Site, key meta.Key) bool { _, ok := s.State().Snapshot.Get(key); return ok }

// The API never returns the values of a Secret.
func TestKindsHaveNoSecrets(t *testing.T) {
	for _, k := range kinds {
		if access.RolesFor(k.Name).Read != v1.RoleViewer && k != v1.SecretKind || k == v1.ConfigKind {
			t.Errorf("pages read %s", k.Plural)
		}
	}
}

// deafStore has watches that stay open and report nothing.
type deafStore struct{ store.Store }

func (deafStore) Watch(ctx context.Context, _ store.Revision) <-chan store.Batch {
	out := make(chan store.Batch)
	context.AfterFunc(ctx, func() { close(out) })
	return out
}

func TestWatchThatFallsBehindIsReplaced(t *testing.T) {
	t.Parallel()
	mem := memstore.New()
	var revision atomic.Int64
	s, _ := open(t, server.Config{Store: deafStore{mem}, Info: func(context.Context) (rpc.Info, error) { return rpc.Info{Revision: revision.Load()}, nil }})
	revision.Store(put(t, mem, ctltest.Service("web", 1, 1, 1, 0)))
	ctltest.AwaitSite(t, "the service appears", func() bool { return has(s, web) && s.State().Stale == "" })
}

// slowStore has watches that report one change each second.
type slowStore struct{ store.Store }

func (s slowStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out := make(chan store.Batch)
	go func() {
		defer close(out)
		for b := range s.Store.Watch(ctx, after) {
			_ = ctl.Sleep(ctx, time.Second)
			select {
			case out <- b:
			case <-ctx.Done():
			}
		}
	}()
	return out
}

func TestWatchThatLagsIsStale(t *testing.T) {
	t.Parallel()
	mem := memstore.New()
	var revision atomic.Int64
	s, _ := open(t, server.Config{Store: slowStore{mem}, Info: func(context.Context) (rpc.Info, error) { return rpc.Info{Revision: revision.Load()}, nil }})
	for i := range 100 {
		revision.Store(put(t, mem, meta.New[v1.VIP](fmt.Sprint("v", i))))
	}
	ctltest.AwaitSite(t, "it is stale", func() bool { return strings.Contains(s.State().Stale, "changes arrive more slowly") })
}

// hangingStore answers no read while it hangs.
type hangingStore struct {
	store.Store
	hangs *atomic.Bool
}

func (s hangingStore) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if s.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Store.Get(ctx, key)
}

// frozenStore begins to hang in its first list.
type frozenStore struct{ hangingStore }

func (s frozenStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	s.hangs.Store(true)
	<-ctx.Done()
	return nil, 0, ctx.Err()
}

func TestNodeThatHangsDuringTheListIsReported(t *testing.T) {
	t.Parallel()
	config := server.Config{Store: frozenStore{hangingStore{memstore.New(), new(atomic.Bool)}}}
	s := New(t.Context(), &ctl.Program{Getenv: os.Getenv}, Local, ctltest.ServeSite(t, config), func() {})
	s.Use()
	ctltest.AwaitSite(t, "it is reported", func() bool { state := s.State(); return state.Stale != "" && !state.Reachable })
}

func TestNodeThatHangsMakesTheStateStale(t *testing.T) {
	t.Parallel()
	var hangs atomic.Bool
	s, _ := open(t, server.Config{Store: hangingStore{memstore.New(), &hangs}})
	hangs.Store(true)
	ctltest.AwaitSite(t, "it is stale", func() bool { state := s.State(); return state.Stale != "" && !state.Reachable })
	ctltest.AwaitSite(t, "the connection is given up", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.session == nil
	})
	hangs.Store(false)
	ctltest.AwaitSite(t, "it is current again", func() bool { state := s.State(); return state.Stale == "" && state.Reachable })
}

func TestStateIsStaleAfterTheMachineHasSlept(t *testing.T) {
	s := &Site{state: State{Snapshot: control.NewSnapshot(v1.Kinds, nil, 1)}}
	probeResult{}.store(&s.state)
	if seen := s.state.Seen; seen.String() != seen.Round(0).String() {
		t.Error("the age of the state is measured by a clock that stops during sleep")
	}
	s.state.Seen = s.state.Seen.Add(-time.Hour)
	if state := s.State(); state.Stale == "" || state.Reachable {
		t.Errorf("an hour after the last answer: %+v", state)
	}
}

func TestSiteWithoutPagesIsForgotten(t *testing.T) {
	mem := memstore.New()
	s, release := open(t, server.Config{Store: mem})
	s.disconnect() // as a timer that has fired just before the next page
	if s.State().Snapshot == nil {
		t.Fatal("a site with a page was disconnected")
	}
	release()
	s.disconnect()
	put(t, mem, ctltest.Service("web", 1, 1, 1, 0))
	if s.State().Snapshot != nil {
		t.Fatal("the old snapshot is kept")
	}
	s.Use()
	ctltest.AwaitSite(t, "the next page has the present state", func() bool { return s.State().Snapshot != nil && has(s, web) })
}

func TestClusterIsAskedWhyOnlyAfterAChange(t *testing.T) {
	mem := memstore.New()
	put(t, mem, ctltest.Service("web", 1, 1, 1, 0))
	var asked atomic.Int32
	s, _ := open(t, server.Config{Store: mem, Why: func(context.Context, meta.Key) ([]string, error) {
		return why.Answer{Cause: "service/web answer " + strings.Repeat("I", int(asked.Add(1))), More: []string{"detail"}, Try: []string{"this"}}.Lines(), nil
	}})
	says := func(cause string) func() bool {
		return func() bool {
			a := s.Why(s.State().Input(time.Now()), web)
			return a.Cause == cause && slices.Equal(a.More, []string{"detail"}) && slices.Equal(a.Try, []string{"this"})
		}
	}
	ctltest.AwaitSite(t, "the first answer", says("service/web answer I"))
	for range 100 {
		says("")()
	}
	put(t, mem, ctltest.Service("web", 2, 2, 7, 0))
	ctltest.AwaitSite(t, "the second answer", says("service/web answer II"))
}

func TestUsageIsSummed(t *testing.T) {
	task := func(name, service string, attempt int, cpu time.Duration, limit int64) host.TaskUsage {
		return host.TaskUsage{Name: name, Service: service, Attempt: attempt, Counters: host.Counters{CPU: cpu, Memory: 10, MemoryLimit: limit}}
	}
	m := &meter{
		before: host.Usage{Time: ctltest.Noon, Tasks: []host.TaskUsage{task("web-1-1", "web", 1, time.Second, 64), task("web-2-2", "web", 1, 0, 64), task("db-1-1", "db", 1, 0, 0)}},
		now: host.Usage{Time: ctltest.Noon.Add(2 * time.Second), Tasks: []host.TaskUsage{task("web-1-1", "web", 1, 2*time.Second, 64),
			task("web-2-2", "web", 2, time.Hour, 64), task("web-3-3", "web", 1, time.Hour, 64), task("db-1-1", "db", 1, time.Second, 0)}},
	}
	var sum total
	if sum.add(web, m); sum != (total{Point: Point{CPU: 0.5, Memory: 30, MemoryLimit: 192}}) {
		t.Errorf("got %+v; tasks that are new or restarted have no rate yet", sum)
	}
}
