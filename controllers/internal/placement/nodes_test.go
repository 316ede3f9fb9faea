package placement

import (
	"context"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// reader remembers the nodes of its last run.
type reader struct {
	cache NodeCache
	last  *Nodes
}

func (*reader) Contract() control.Contract {
	return control.Contract{Name: "reader", Reads: []control.Input{{Kind: "Node"}, {Kind: "Service"}}}
}

func (r *reader) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	r.last = r.cache.Get(tx)
	return control.Result{}, nil
}

func TestNodesAreListedOnlyAfterAChange(t *testing.T) {
	r := &reader{}
	e := &control.Engine{Kinds: v1.Kinds, Controllers: []control.Controller{r}}
	after := func(o meta.Object) *Nodes {
		e.Apply(store.Batch{Revision: e.Snapshot().Revision + 1, Changes: []store.Change{{Key: o.Key(), Object: o}}})
		if ran, err := e.Step(t.Context()); !ran || err != nil {
			t.Fatalf("Step() = %t, %v", ran, err)
		}
		return r.last
	}
	e.Load([]meta.Object{meta.New[v1.Node]("a")}, 1)
	if first := after(meta.New[v1.Node]("b")); after(meta.New[v1.Service]("web")) != first {
		t.Error("the nodes were listed again, although none has changed")
	}
	down := meta.New[v1.Node]("a")
	down.Status.State = v1.NodeDown
	if got := after(down); got.ByName["a"] != down || !slices.Equal(got.Live, []string{"b"}) {
		t.Errorf("with a down: %+v", got)
	}
	e.Load(nil, 9)
	if got := after(meta.New[v1.Service]("web")); len(got.All) != 0 {
		t.Errorf("after an empty list: %+v", got)
	}
}
