package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/delta"
)

// wire is between the worker w1 and its manager. It counts messages, and lets a test change them.
type wire struct {
	rpc.UnimplementedWarrenServer
	manager                    rpc.WarrenClient
	change                     func(proto.Message)
	down, up, watches, commits atomic.Int64
	listed                     atomic.Int64 // bytes of lists, in both directions
}

func (w *wire) List(r *rpc.ListRequest, out grpc.ServerStreamingServer[rpc.ListResponse]) error {
	w.listed.Add(int64(proto.Size(r)))
	w.change(r)
	in, err := w.manager.List(out.Context(), r)
	for err == nil {
		var m *rpc.ListResponse
		if m, err = in.Recv(); err == nil {
			w.listed.Add(int64(proto.Size(m)))
			w.change(m)
			err = out.Send(m)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (w *wire) Watch(r *rpc.WatchRequest, out grpc.ServerStreamingServer[rpc.WatchResponse]) error {
	w.watches.Add(1)
	w.change(r)
	in, err := w.manager.Watch(out.Context(), r)
	for err == nil {
		var m *rpc.WatchResponse
		if m, err = in.Recv(); err == nil {
			for _, x := range m.GetChanges() {
				w.change(x)
				if x.GetKey().GetKind() != v1.ClusterKind.Name {
					w.down.Add(int64(proto.Size(x)))
				}
			}
			err = out.Send(m)
		}
	}
	return err
}

func (w *wire) Commit(ctx context.Context, r *rpc.CommitRequest) (*rpc.CommitResponse, error) {
	w.commits.Add(1)
	w.up.Add(int64(proto.Size(r)))
	for _, op := range r.GetOps() {
		w.change(op)
	}
	return w.manager.Commit(ctx, r)
}

// workerCopy is what w1 knows through a wire.
type workerCopy struct {
	*cluster
	t       *testing.T
	wire    *wire
	remote  store.Store
	objects map[meta.Key]meta.Object
	batches <-chan store.Batch
	stop    func()
	marks   int
}

func newWorkerCopy(t *testing.T, change func(proto.Message)) *workerCopy {
	c := newCluster(t, func(c *Config) {
		c.Nodes.Contracts = []control.Contract{{Name: "agent", Writes: []string{"Task.status"}}}
	})
	conn, err := grpc.NewClient(c.address, grpc.WithTransportCredentials(credentials.NewTLS(c.keys.TLS())))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w, g := &wire{manager: rpc.NewWarrenClient(conn), change: change}, grpc.NewServer()
	rpc.RegisterWarrenServer(g, w)
	go func() { _ = g.Serve(l) }()
	t.Cleanup(g.Stop)
	s, err := client.Dial(l.Addr().String(), client.Options{AnyRelease: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return &workerCopy{cluster: c, t: t, wire: w, remote: s.WithDeltas(), stop: func() {}}
}

// connect lists, and watches after some more commits.
func (c *workerCopy) connect(meanwhile ...store.Op) {
	c.stop()
	ctx, cancel := context.WithTimeout(c.t.Context(), soon)
	c.stop = cancel
	all, rev, err := delta.Relist(ctx, c.remote, slices.Collect(maps.Values(c.objects)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.objects = map[meta.Key]meta.Object{}
	for _, o := range all {
		c.objects[o.Key()] = o
	}
	for _, op := range meanwhile {
		commit(c.t, c.store, op)
	}
	c.batches = c.remote.Watch(ctx, rev)
}

// expectEqual reads all commits so far, and compares the copy with a list of whole objects.
func (c *workerCopy) expectEqual() {
	c.t.Helper()
	mark := meta.New[v1.Cluster](v1.ClusterName)
	c.marks++
	mark.Spec.ID = fmt.Sprint(c.marks)
	for at, end := int64(0), commit(c.t, c.store, put(mark)); at < end; {
		b, ok := <-c.batches
		if !ok || b.Err != nil {
			c.t.Fatalf("the watch has ended: %v", b.Err)
		}
		at = b.Revision
		for _, x := range b.Changes {
			if c.objects[x.Key] = x.Object; x.Object == nil {
				delete(c.objects, x.Key)
			}
		}
	}
	want, _, err := c.worker.List(c.t.Context())
	if err != nil || len(want) != len(c.objects) {
		c.t.Fatalf("the worker has %d objects, want %d: %v", len(c.objects), len(want), err)
	}
	for _, o := range want {
		if have := c.objects[o.Key()]; have == nil || !meta.EqualExcept(have, o) {
			c.t.Fatalf("the worker has %+v, want %+v", have, o)
		}
	}
}

// report writes an object as the worker, and compares what the manager has stored. It returns the revision.
func (c *workerCopy) report(o meta.Object) store.Revision {
	c.t.Helper()
	rev := commit(c.t, c.remote, store.UpdateOp(o))
	have, err := c.store.Get(c.t.Context(), o.Key())
	if err != nil || !meta.EqualExcept(have, o, "metadata.revision", "metadata.uid") {
		c.t.Fatalf("the manager has %+v, want %+v: %v", have, o, err)
	}
	return rev
}

// updatedVIP has ten backends, of which some are replaced.
func updatedVIP(name string, replaced int) *v1.VIP {
	v := meta.New[v1.VIP](name)
	v.Spec.Turn = int64(100000 + replaced)
	for slot := range 10 {
		n := 10 + slot
		if slot < replaced {
			n += 10
		}
		v.Spec.Backends = append(v.Spec.Backends, v1.Backend{Task: fmt.Sprintf("%s-%d-%d", name, slot+1, n),
			Slot: slot + 1, Node: fmt.Sprint("agent-", n), Address: fmt.Sprintf("10.88.%d.%d", n, 2*n)})
	}
	return v
}

func taskOn(node, name, message string) *v1.Task {
	x := aTask(name, message)
	x.Spec.Node = node
	return x
}

func randomOp(rng *rand.Rand) store.Op {
	name := fmt.Sprint("o", rng.IntN(4))
	service := aService(name)
	service.Status.Completed = rng.IntN(3)
	service.Spec.DependsOn = []v1.Dependency{{Service: fmt.Sprint("o", rng.IntN(6))}}
	node := meta.New[v1.Node](name)
	node.Status.Subnet = fmt.Sprint(rng.IntN(2))
	long := strings.Repeat(fmt.Sprint(rng.Int()), 2000) // splits a batch
	task := taskOn(fmt.Sprint("w", rng.IntN(2)), name, []string{"", `"ü\<`, "runs", long}[rng.IntN(4)])
	o := []meta.Object{service, node, task, updatedVIP(name, rng.IntN(11))}[rng.IntN(4)]
	if rng.IntN(5) == 0 {
		return store.Op{Verb: store.Delete, Key: o.Key(), Guard: store.Any}
	}
	return put(o)
}

// damage changes every nth delta.
func damage(n int64) func(proto.Message) {
	var count atomic.Int64
	return func(m proto.Message) {
		if x, ok := m.(interface{ GetDelta() []byte }); ok && len(x.GetDelta()) > 0 && count.Add(1)%n == 0 {
			x.GetDelta()[len(x.GetDelta())/2]++
		}
	}
}

func TestWorkerCopyEqualsManagers(t *testing.T) {
	for seed, tc := range []struct {
		name    string
		change  func(proto.Message)
		repeats bool // calls have to be repeated
	}{
		{"deltas", func(proto.Message) {}, false},
		{"some are damaged", damage(17), true},
		{"all are damaged", damage(1), true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c, rng := newWorkerCopy(t, tc.change), rand.New(rand.NewPCG(uint64(seed), 1))
			var calls int64
			for round := range 50 {
				if round%10 == 0 {
					c.connect(randomOp(rng), randomOp(rng))
					calls++
				}
				for range rng.IntN(20) {
					commit(t, c.store, randomOp(rng))
				}
				c.expectEqual()
				own := c.objects[meta.Key{Kind: "Task", Name: fmt.Sprint("o", rng.IntN(4))}]
				if own == nil {
					continue
				}
				for range 2 { // the second one before the watch has shown the first
					task := meta.CloneOf(own.(*v1.Task))
					task.Status.PID = rng.IntN(1000)
					own = meta.WithRevision(task, task.Metadata.UID, c.report(task))
				}
				reason := fmt.Sprint("Reason", round)
				event := meta.New[v1.Event](v1.EventName(own.Key(), reason))
				event.Spec = v1.EventSpec{About: own.Key(), Reason: reason, Source: "agent", Node: "w1"}
				c.report(event)
				calls += 3
			}
			if got := c.wire.watches.Load() + c.wire.commits.Load(); got > calls != tc.repeats {
				t.Errorf("%d calls for %d watches and commits, want repeats = %t", got, calls, tc.repeats)
			}
		})
	}
}

func TestDeltasAreSmall(t *testing.T) {
	c := newWorkerCopy(t, func(proto.Message) {})
	task := taskOn("w1", "web-1-1", "runs")
	commit(t, c.store, put(updatedVIP("s0001", 0)), put(task))
	c.connect()
	c.expectEqual()
	for i := range 10 {
		commit(t, c.store, put(updatedVIP("s0001", i+1)))
		c.expectEqual()
	}
	if n := c.wire.down.Load() / 10; n > 90 {
		t.Errorf("a step of a rolling update takes %d bytes, want at most 90", n)
	}
	task = meta.CloneOf(c.objects[task.Key()].(*v1.Task))
	task.Status.Restarts++
	c.report(task)
	if n := c.wire.up.Load(); n > 50 {
		t.Errorf("a report takes %d bytes, want at most 50", n)
	}
}

func TestWorkerReportsTurnEarlyOnlyIfAwaited(t *testing.T) {
	draining := taskOn("w2", "web-1-1", "")
	draining.Status.Ready = true
	draining.Metadata.Deleted = time.Unix(1, 0)
	starting := meta.New[v1.VIP]("db")
	starting.Spec.Others = []string{"10.0.0.2"}

	c := newWorkerCopy(t, func(proto.Message) {})
	c.remote = c.worker.WithDeltas()
	c.connect()
	turns := make(chan int64)
	go func() {
		beats := &client.Heartbeats{Interval: time.Hour, Revisions: turns}
		_ = c.worker.Membership.Heartbeat(t.Context(), beats, func([]string) {})
	}()
	expect := func(want string) {
		t.Helper()
		eventually(t, "a heartbeat", func() bool { return len(c.members.heard) > 0 })
		if got := <-c.members.heard; got != want {
			t.Fatalf("heartbeat = %q, want %q", got, want)
		}
	}
	expect("w1 0")
	for _, waiting := range []meta.Object{draining, starting} {
		c.expectEqual()
		turns <- 1
		turns <- 2
		commit(t, c.store, put(waiting))
		expect("w1 2")
		turns <- 3
		expect("w1 3")
		commit(t, c.store, store.Op{Verb: store.Delete, Key: waiting.Key(), Guard: store.Any})
	}
	c.expectEqual()
	turns <- 4
	c.stop() // without a watch, it cannot know
	expect("w1 4")
}

func TestDeltaNeedsVisibleBase(t *testing.T) {
	c := newWorkerCopy(t, func(proto.Message) {})
	own, other := taskOn("w1", "own", ""), taskOn("w2", "other", "")
	rev := commit(t, c.store, put(own), put(other))
	c.connect()
	text, err := meta.Encode(c.objects[own.Key()])
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		caller rpc.WarrenClient
		op     *rpc.Op
		want   error
	}{
		{c.wire.manager, &rpc.Op{Key: rpc.ToKey(own.Key()), Guard: rev, Similar: "other"}, rpc.ErrInvalid},
		{c.wire.manager, &rpc.Op{Key: rpc.ToKey(own.Key()), Guard: rev, Similar: "missing"}, rpc.ErrInvalid},
		{c.wire.manager, &rpc.Op{Key: rpc.ToKey(own.Key()), Guard: rev - 1}, store.ErrConflict},
		{c.wire.manager, &rpc.Op{Key: &rpc.Key{Kind: "Secret", Name: "db"}, Guard: rev}, store.ErrForbidden},
		{rpc.NewWarrenClient(c.raw(t)), &rpc.Op{Key: rpc.ToKey(own.Key()), Guard: rev}, rpc.ErrInvalid},
	} {
		base, _ := meta.Encode(meta.WithRevision(other, rev, rev))
		tc.op.Delta = delta.Make(delta.Similar("own", base), text)
		_, err := tc.caller.Commit(t.Context(), &rpc.CommitRequest{Ops: []*rpc.Op{tc.op}})
		if got, _ := rpc.FromStatus(err); !errors.Is(got, tc.want) {
			t.Errorf("%v: %v, want %v", tc.op, err, tc.want)
		}
	}
}
