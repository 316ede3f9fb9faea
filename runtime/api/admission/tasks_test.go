package admission

import (
	"context"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func stated(name string, state v1.NodeState) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.State = state
	n.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Message: "no heartbeat for 12s; its tasks are replaced elsewhere"}}
	return n
}

func runningOn(node, name string) *v1.Task {
	t := meta.New[v1.Task](name)
	t.Spec.Node, t.Status.Phase, t.Status.Ready, t.Status.PID = node, v1.TaskRunning, true, 7
	return t
}

// words returns the summaries of all tasks, and checks that every way to read them gives the same.
func words(t *testing.T, s store.Store) string {
	t.Helper()
	listed, _, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	packed, _, err := store.ListRaw(t.Context(), s, v1.TaskKind.Name)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, p := range packed {
		o, err := v1.Kinds.Decode(p.JSON)
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Get(t.Context(), p.Key)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range listed {
			if l.Key() == p.Key && v1.TaskSummary(l.(*v1.Task)) != v1.TaskSummary(o.(*v1.Task)) || v1.TaskSummary(got.(*v1.Task)) != v1.TaskSummary(o.(*v1.Task)) {
				t.Errorf("%s is told in several ways", p.Key)
			}
		}
		out = append(out, p.Key.Name+" "+v1.TaskSummary(o.(*v1.Task)))
	}
	return strings.Join(out, ", ")
}

// TestTasksOfLostNodes: tasks on a node that is down are not reported as running. The store keeps their last state.
func TestTasksOfLostNodes(t *testing.T) {
	pending, ended := runningOn("", "c"), runningOn("down", "d")
	pending.Status.Phase, pending.Status.Ready = v1.TaskPending, false
	ended.Status.Phase, ended.Status.Ready = v1.TaskComplete, false
	inner := memstore.New(stated("down", v1.NodeDown), stated("up", v1.NodeReady), stated("late", v1.NodeSuspect),
		runningOn("down", "a"), runningOn("up", "b"), pending, ended, runningOn("late", "e"))
	s := Tasks{inner, func() bool { return false }}
	if got, want := words(t, s), "a Unknown, b Running, c Pending, d Complete, e Running"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	o, _ := s.Get(t.Context(), meta.Key{Kind: "Task", Name: "a"})
	if a := o.(*v1.Task); a.Status.Ready || a.Status.Phase != v1.TaskRunning || a.Status.PID != 7 ||
		v1.TaskProblem(a) != "node down is Down: no heartbeat for 12s; the task was Running then" {
		t.Errorf("%+v", a.Status)
	}
	if stored, _ := inner.Get(t.Context(), o.Key()); !stored.(*v1.Task).Status.Ready {
		t.Error("the stored task was changed")
	}
	if got := words(t, Tasks{inner, func() bool { return true }}); !strings.Contains(got, "a Running") {
		t.Errorf("a worker says of its own tasks: %s", got)
	}
}

// TestWatchOfLostNodes: a watch reports the tasks of a node when it goes down, and when it is back.
func TestWatchOfLostNodes(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	inner := memstore.New(stated("n", v1.NodeReady), runningOn("n", "a"), runningOn("other", "b"))
	s := Tasks{inner, func() bool { return false }}
	turn := func(to v1.NodeState) store.Revision {
		o, err := inner.Get(ctx, meta.Key{Kind: "Node", Name: "n"})
		if err != nil {
			t.Fatal(err)
		}
		n := o.Clone().(*v1.Node)
		n.Status.State = to
		rev, err := inner.Commit(ctx, store.UpdateOp(n))
		if err != nil {
			t.Fatal(err)
		}
		return rev
	}
	told := func(in <-chan store.Batch) (out string) {
		t.Helper()
		select {
		case b := <-in:
			for _, c := range b.Changes {
				if x, ok := c.Object.(*v1.Task); ok {
					out += x.Metadata.Name + " " + v1.TaskSummary(x)
				}
			}
		case <-time.After(time.Minute):
			t.Fatal("nothing is told")
		}
		return out
	}
	_, rev, _ := inner.List(ctx)
	live := s.Watch(ctx, rev)
	down := turn(v1.NodeDown)
	if got := told(live); got != "a Unknown" {
		t.Errorf("when the node goes down: %q", got)
	}
	if got := told(s.Watch(ctx, rev)); got != "a Unknown" {
		t.Errorf("to who watches from before that: %q", got)
	}
	turn(v1.NodeReady)
	if got := told(live); got != "a Running" {
		t.Errorf("when it is back: %q", got)
	}
	if got := told(s.Watch(ctx, down)); got != "a Running" {
		t.Errorf("to who watches since it was down: %q", got)
	}
}

// After a recovery, nobody knows whether the tasks of a node still run until it is heard.
func TestTasksOfNodesNotHeard(t *testing.T) {
	a := stated("a", v1.NodeSuspect)
	a.Status.Conditions[0].Reason = v1.ReasonRecovered
	if got := words(t, Tasks{memstore.New(a, stated("b", v1.NodeDown), runningOn("a", "x")), func() bool { return false }}); got != "x Unknown" {
		t.Error(got)
	}
}
