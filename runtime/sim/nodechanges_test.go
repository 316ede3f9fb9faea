package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

func TestChangeOfWorkerConcernsOnlyItsServices(t *testing.T) {
	const nodes = 8
	agents := newStubs(t, nodes)
	w := agents.w
	advance(t, w, 5*time.Second)
	for i := range nodes { // one on each
		put(t, w, Service(fmt.Sprint("s", i), "hello:1", 1, withPort))
	}
	advance(t, w, time.Minute)
	reconciles, leader := map[string]int{}, w.managers.leader
	leader.engine.OnReconcile = func(o control.Outcome) { leader.done(o); reconciles[o.Controller]++ }
	check := func(what string, op store.Op, most int) {
		t.Helper()
		clear(reconciles)
		agents.commit(op)
		advance(t, w, time.Second)
		if max(reconciles["reconciler"], reconciles["vip"]) > most || reconciles[v1.WriterFinalizer] > 0 {
			t.Errorf("%s: reconciles are %v, want %d services at most", what, reconciles, most)
		}
	}
	update := func(change func(*v1.Node)) store.Op {
		n := w.check.nodes[agents.names[0]].Clone().(*v1.Node)
		change(n)
		return store.UpdateOp(n)
	}
	check("label", update(func(n *v1.Node) { n.Metadata.Labels = map[string]string{"zone": "roof"} }), 1)
	check("cordon", update(func(n *v1.Node) { n.Spec.Unschedulable = true }), 1)
	check("release", update(func(n *v1.Node) { n.Status.Version = meta.LastRelease }), 1)
	check("join", store.CreateOp(meta.New[v1.Node]("new")), 0)
	check("removal", store.DeleteOp(w.check.nodes["new"]), 0)

	check("promotion", update(func(n *v1.Node) { n.Status.Role = v1.RoleManager }), 2*nodes)
	if min(reconciles["reconciler"], reconciles["vip"]) < nodes {
		t.Errorf("promotion: reconciles are %v, want all services", reconciles)
	}
}
