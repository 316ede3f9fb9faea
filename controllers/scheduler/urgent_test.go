package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// More tasks wait than fit in a commit. That of a service which a user has just changed is among the first, and none is forgotten, whether they
// fit on a node or not.
func TestBacklog(t *testing.T) {
	for _, state := range []v1.NodeState{v1.NodeReady, v1.NodeDown} {
		node := meta.New[v1.Node]("n1")
		node.Status.State, node.Status.Subnet, node.Status.Capacity = state, "10.0.0.0/16", v1.ResourceList{CPU: 1000, Memory: 1 << 30}
		mem, now := memstore.New(node), time.Unix(0, 0)
		engine := &control.Engine{Store: mem, Kinds: v1.Kinds, Controllers: []control.Controller{Controller{Cache: &Cache{}}},
			Now: func() time.Time { return now }, Log: logr.Discard()}
		all, at, _ := mem.List(t.Context())
		engine.Load(all, at)
		step := func() bool {
			batches, _ := mem.Since(at)
			for _, b := range batches {
				engine.Apply(b)
				at = b.Revision
			}
			now = now.Add(time.Millisecond)
			ran, err := engine.Step(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return ran
		}
		add := func(service string, count int) (ops []store.Op) {
			for i := range count {
				task := meta.New[v1.Task](fmt.Sprintf("%s-%03d", service, i))
				task.Spec.Service, task.Spec.Slot = service, i+1
				ops = append(ops, store.CreateOp(task))
			}
			return ops
		}
		commit := func(ops ...store.Op) {
			if _, err := mem.Commit(t.Context(), ops...); err != nil {
				t.Fatal(err)
			}
		}
		waiting := func(service string) (count int) {
			all, _, _ := mem.List(t.Context())
			for _, o := range all {
				if task, ok := o.(*v1.Task); ok && task.Spec.Service == service && task.Spec.Node == "" && len(task.Status.Pending) == 0 {
					count++
				}
			}
			return count
		}
		step()
		commit(add("many", 450)...)
		step()
		commit(append(add("urgent", 1), store.CreateOp(meta.New[v1.Service]("urgent")))...)
		step()
		if waiting("urgent") != 0 || waiting("many") == 0 {
			t.Errorf("node %s: %d urgent and %d other tasks wait", state, waiting("urgent"), waiting("many"))
		}
		for step() {
			continue
		}
		if n := waiting("many"); n != 0 {
			t.Errorf("node %s: %d tasks were forgotten", state, n)
		}
	}
}

func TestNodeGetsNoMoreTasksThanAddresses(t *testing.T) {
	node := meta.New[v1.Node]("n1")
	node.Status.State, node.Status.Subnet, node.Status.Version = v1.NodeReady, "10.0.1.0/24", meta.Release
	all := []meta.Object{node}
	for i := range 255 {
		task := meta.New[v1.Task](fmt.Sprintf("web-%03d", i))
		task.Spec.Service, task.Spec.Slot, task.Spec.HostNetwork = "web", i+1, i == 254
		if i < 252 {
			task.Spec.Node = "n1"
		}
		all = append(all, task)
	}
	contract := Controller{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, time.Unix(0, 0))
	if _, err := (Controller{}).Reconcile(t.Context(), tx, ""); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	var got []string
	for _, op := range ops {
		task := op.Object.(*v1.Task)
		got = append(got, task.Spec.Node+fmt.Sprint(task.Status.Pending))
	}
	if err != nil || len(got) != 3 || got[0] != "n1[]" || !strings.Contains(got[1], "no address left") || got[2] != "n1[]" {
		t.Errorf("%q, %v", got, err)
	}
}
