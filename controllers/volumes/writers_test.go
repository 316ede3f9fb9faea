package volumes

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

func TestWriters(t *testing.T) {
	controltest.RunDir(t, "testdata/writers", func(*testing.T, *controltest.Case) control.Controller { return Writers{} })
}

const lease = 12 * time.Second

func writer(name string, uid int64, node string, finalizers ...string) *v1.Task {
	t := meta.New[v1.Task](name)
	t.Metadata.UID, t.Metadata.Finalizers = uid, finalizers
	t.Spec = v1.TaskSpec{Service: "db", Node: node, TaskTemplate: v1.TaskTemplate{Image: "db:1",
		Mounts: []v1.Mount{{Path: "/db", Volume: "nas", Share: &v1.Share{Driver: v1.DriverNFS, Source: "nas:/db", Lease: meta.Duration(lease)}}}}}
	return t
}

func on(name string, state v1.NodeState, since time.Time) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.State = state
	n.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, TransitionTime: since}}
	return n
}

// step is one look at the cluster, and what came of it.
type step struct {
	after time.Duration // since the start
	node  *v1.Node      // where the first task is; nil: it was removed
	given bool
}

// TestLeaseIsWaitedFor: the node of a task that is to go has fallen silent. Nobody else writes before the lease is over, counted from when it was
// seen without a break that the node is down.
func TestLeaseIsWaitedFor(t *testing.T) {
	start, over := controltest.Start, v1.LeaseWait(lease)
	down, again := on("n1", v1.NodeDown, start), on("n1", v1.NodeDown, start.Add(10*time.Second))
	for name, steps := range map[string][]step{
		"down":             {{0, down, false}, {over - 1, down, false}, {over, down, true}},
		"suspected only":   {{0, on("n1", v1.NodeSuspect, start), false}, {time.Hour, on("n1", v1.NodeSuspect, start), false}},
		"back for a while": {{0, down, false}, {10 * time.Second, on("n1", v1.NodeReady, start), false}, {over, again, false}, {2*over - 1, again, false}, {2 * over, again, true}},
		"back, unseen":     {{0, down, false}, {over, again, false}, {2 * over, again, true}},
		"removed":          {{0, down, false}, {over / 2, nil, false}, {over, nil, false}, {over + over/2, nil, true}},
	} {
		c := Writers{Expiring: &ExpiringLeases{}}
		contract := c.Contract()
		for _, s := range steps {
			old, next := writer("db-1-1", 5, "n1", "agent/tasks", v1.WriterFinalizer), writer("db-1-2", 7, "n2", "agent/tasks")
			old.Metadata.Deleted = start
			all := []meta.Object{old, next, on("n2", v1.NodeReady, start)}
			if s.node != nil {
				all = append(all, s.node)
			}
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, start.Add(s.after))
			result, err := c.Reconcile(t.Context(), tx, "")
			ops, wrong := tx.Ops()
			if err != nil || wrong != nil || (len(ops) == 2) != s.given || len(ops) == 1 {
				t.Errorf("%s: after %s %d objects are written (%v, %v)", name, s.after, len(ops), err, wrong)
			}
			if waits := s.node == nil || s.node.Status.State == v1.NodeDown; waits && !s.given && (result.After <= 0 || result.After > over) {
				t.Errorf("%s: after %s it looks again in %s", name, s.after, result.After)
			}
		}
	}
}

// TestEndedAndMayWrite: what says that a task is over does not say that nobody writes any more, where a sidecar is left or another machine speaks.
func TestEndedAndMayWrite(t *testing.T) {
	start, over := controltest.Start, v1.LeaseWait(lease)
	with := func(c string) func(*v1.Task) {
		return func(t *v1.Task) {
			all := []v1.Container{{Name: "x", Mounts: t.Spec.Mounts}}
			if t.Status.Phase = v1.TaskComplete; c == "sidecar" {
				t.Spec.Sidecars = all
			} else if t.Spec.InitContainers = all; c == "done" {
				t.Status.Initialized = 1
			}
		}
	}
	released := func(t *v1.Task) { t.Metadata.Deleted, t.Metadata.Finalizers = start, []string{v1.WriterFinalizer} }
	for name, c := range map[string]struct {
		change func(*v1.Task)
		node   int64 // its UID
		waits  bool
	}{
		"ended":                      {func(t *v1.Task) { t.Status.Phase = v1.TaskFailed }, 1, false},
		"ended, its sidecar not":     {with("sidecar"), 1, true},
		"rejected while it prepares": {with("init"), 1, true},
		"ended, prepared before":     {with("done"), 1, false},
		"released":                   {released, 1, false},
		"released by another":        {released, 6, true},
		"ended, says another":        {func(t *v1.Task) { t.Status.Phase = v1.TaskRejected }, 6, true},
	} {
		k := Writers{Expiring: &ExpiringLeases{}}
		contract := k.Contract()
		for _, after := range []time.Duration{0, over - 1, over} {
			old, next, node := writer("db-1-1", 5, "n1", "agent/tasks", v1.WriterFinalizer), writer("db-1-2", 7, "n2", "agent/tasks"), on("n1", v1.NodeReady, start)
			c.change(old)
			node.Metadata.UID = c.node
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{old, next, node, on("n2", v1.NodeReady, start)}, 1), &contract, start.Add(after))
			_, err := k.Reconcile(t.Context(), tx, "")
			if ops, wrong := tx.Ops(); err != nil || wrong != nil || (len(ops) == 2) != (!c.waits || after == over) {
				t.Errorf("%s: after %s %d objects are written (%v, %v)", name, after, len(ops), err, wrong)
			}
		}
	}
}

// TestManyWroteBefore: a task from when many might write a volume goes on writing, without a lease, also when one shall from now on.
func TestManyWroteBefore(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1.Task)
		given  bool
	}{
		"runs":             {func(*v1.Task) {}, false},
		"is asked to stop": {func(t *v1.Task) { t.Metadata.Deleted = controltest.Start }, false},
		"has ended":        {func(t *v1.Task) { t.Status.Phase = v1.TaskComplete }, true},
		"only reads":       {func(t *v1.Task) { t.Spec.Mounts[0].ReadOnly = true }, true},
		"writes elsewhere": {func(t *v1.Task) { t.Spec.Mounts[0].Volume = "films" }, true},
		"its sidecar is up": {func(t *v1.Task) {
			t.Status.Phase, t.Spec.Sidecars = v1.TaskFailed, []v1.Container{{Mounts: t.Spec.Mounts}}
		}, false},
	} {
		old, next := writer("web-1-1", 5, "n1", "agent/tasks"), writer("db-1-1", 7, "n2", "agent/tasks")
		old.Spec.Mounts[0].Share.Lease = 0
		c.change(old)
		k := Writers{Expiring: &ExpiringLeases{}}
		contract := k.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{old, next, on("n1", v1.NodeDown, controltest.Start), on("n2", v1.NodeReady, controltest.Start)}, 1), &contract, controltest.Start.Add(time.Hour))
		_, err := k.Reconcile(t.Context(), tx, "")
		if ops, wrong := tx.Ops(); err != nil || wrong != nil || (len(ops) == 1) != c.given {
			t.Errorf("%s: %d objects are written (%v, %v)", name, len(ops), err, wrong)
		}
		if heard := len(taskChanged(old, old)) > 0; heard == old.Spec.Mounts[0].ReadOnly {
			t.Errorf("%s: that it changes is heard: %t", name, heard)
		}
	}
}

// TestGivenLaterAfterRecovery: tasks that nobody knows any more may write until their leases are over.
func TestGivenLaterAfterRecovery(t *testing.T) {
	k := Writers{Expiring: &ExpiringLeases{}, From: controltest.Start.Add(time.Minute)}
	contract := k.Contract()
	for after, given := range map[time.Duration]bool{0: false, time.Minute - 1: false, time.Minute: true} {
		all := []meta.Object{writer("db-1-1", 5, "n1", "agent/tasks"), on("n1", v1.NodeReady, controltest.Start)}
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, controltest.Start.Add(after))
		result, err := k.Reconcile(t.Context(), tx, "")
		if ops, wrong := tx.Ops(); err != nil || wrong != nil || (len(ops) == 1) != given || !given && result.After != time.Minute-after {
			t.Errorf("after %s %d objects are written, then it looks in %s (%v, %v)", after, len(ops), result.After, err, wrong)
		}
	}
}

func TestLeaseEndsBeforeNewWritersAreAdmitted(t *testing.T) {
	start, over := controltest.Start, v1.LeaseWait(lease)
	old, next := writer("db-1-1", 5, "n1", "agent/tasks", v1.WriterFinalizer), writer("db-1-2", 7, "n2", "agent/tasks")
	old.Metadata.Deleted = start
	all := []meta.Object{old, next, on("n1", v1.NodeDown, start), on("n2", v1.NodeReady, start)}
	c := Writers{From: start.Add(2 * over)}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, start)
	if result, err := c.Reconcile(t.Context(), tx, ""); err != nil || result.After != over {
		t.Errorf("it looks again in %s (%v), want %s", result.After, err, over)
	}
}
