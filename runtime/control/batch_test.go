package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func services(count int) (all []meta.Object) {
	for i := range count {
		all = append(all, service(fmt.Sprintf("s%03d", i)))
	}
	return all
}

func batched(do func(tx *Tx, s *v1.Service)) actor {
	a := labeler(func(tx *Tx, name string) (Result, error) {
		if s, ok := Get[v1.Service](tx, name); ok && s.Status.Ready == 0 {
			do(tx, s)
		}
		return Result{}, nil
	})
	a.contract.Batch = true
	return a
}

func TestIndependentReconcilesShareCommits(t *testing.T) {
	r := newRig(t, services(250), batched(func(tx *Tx, s *v1.Service) { Modify(tx, s, ready(1)) }))
	before := r.sent
	r.rest()
	if commits := r.sent - before; commits != 3 || r.service("s249").Status.Ready != 1 {
		t.Errorf("%d commits for 250 objects, want 3", commits)
	}
}

// Each service takes the lowest number that is free. However it finds that out, no two may take the same.
func TestBatchIsLikeOneCommitAfterTheOther(t *testing.T) {
	name := func(n int) string { return fmt.Sprint("t", n) }
	for how, taken := range map[string]func(tx *Tx, n int) bool{
		"get":   func(tx *Tx, n int) bool { _, ok := Get[v1.Task](tx, name(n)); return ok },
		"list":  func(tx *Tx, n int) bool { return len(List[v1.Task](tx)) >= n },
		"index": func(tx *Tx, n int) bool { return len(Where[v1.Task](tx, v1.ByNode, name(n))) > 0 },
	} {
		t.Run(how, func(t *testing.T) {
			r := newRig(t, services(5), batched(func(tx *Tx, s *v1.Service) {
				n := 1
				for taken(tx, n) {
					n++
				}
				mark := task(s.Metadata.Name, meta.Owner{})
				if mark.Spec.Node = name(n); how == "get" {
					mark.Metadata.Name = name(n)
				}
				tx.Create(mark)
				Modify(tx, s, ready(n))
			}))
			for _, o := range r.rest() {
				if o.Err != nil {
					t.Errorf("%s: %v", o.Item, o.Err)
				}
			}
			for i := range 5 {
				if got := r.service(fmt.Sprintf("s%03d", i)).Status.Ready; got != i+1 {
					t.Errorf("service %d has taken %d", i, got)
				}
			}
		})
	}
}

// picky refuses commits with a certain object, without naming it.
type picky struct{ store.Store }

var errPicky = errors.New("refused")

func (p picky) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key.Name == "s002" }) {
		return 0, errPicky
	}
	return p.Store.Commit(ctx, ops...)
}

func TestOneItemDoesNotFailItsBatch(t *testing.T) {
	r := newRig(t, services(20), batched(func(tx *Tx, s *v1.Service) { Modify(tx, s, ready(int(tx.Revision()))) }))
	r.Store = picky{r.mem}
	changed := r.service("s007").Clone()
	changed.Meta().Labels = map[string]string{"by": "user"}
	r.commit(store.UpdateOp(changed))
	done := r.step()
	done = append(done, r.rest()...)
	r.now = r.now.Add(time.Minute)
	for _, o := range append(done, r.rest()...) {
		if o.Err != nil && (o.Item != "s002" || !errors.Is(o.Err, errPicky)) && (o.Item != "s007" || !errors.Is(o.Err, store.ErrConflict)) {
			t.Errorf("%s: %v", o.Item, o.Err)
		}
	}
	commitOf := map[int]store.Revision{} // by snapshot
	for _, o := range services(20) {
		s := r.service(o.Key().Name)
		if (s.Status.Ready == 0) != (s.Metadata.Name == "s002") {
			t.Errorf("%s has %d", s.Metadata.Name, s.Status.Ready)
		}
		if other, ok := commitOf[s.Status.Ready]; ok && other != s.Metadata.Revision {
			t.Errorf("commits %d and %d are both based on revision %d", other, s.Metadata.Revision, s.Status.Ready)
		}
		commitOf[s.Status.Ready] = s.Metadata.Revision
	}
}

func TestSmallChangeOvertakesLargeOne(t *testing.T) {
	var order []string
	a := labeler(func(_ *Tx, name string) (Result, error) { order = append(order, name); return Result{}, nil })
	a.contract.Reads[1].Items = func(_, t meta.Object) []string { return []string{t.Meta().Owner.Name} }
	r := newRig(t, nil, a)
	create := func(all ...meta.Object) {
		var ops []store.Op
		for _, o := range all {
			ops = append(ops, store.CreateOp(o))
		}
		r.commit(ops...)
	}
	tasksOf := func(generation string) (all []meta.Object) {
		for _, s := range append(services(50), service("urgent")) {
			all = append(all, task(s.Key().Name+generation, meta.OwnerOf(s)))
		}
		return all
	}
	place := func() int {
		order = nil
		r.rest()
		return slices.Index(order, "urgent")
	}
	create(services(50)...)
	create(service("urgent"))
	if i := place(); i != 0 {
		t.Errorf("its own change runs after %d others", i)
	}
	create(tasksOf("-1")...)
	if i := place(); i != 0 {
		t.Errorf("the change of its task runs after %d others", i)
	}
	r.now = r.now.Add(urgentFor)
	create(tasksOf("-2")...)
	if i := place(); i != 50 {
		t.Errorf("later it runs after %d others, want 50", i)
	}
}

func TestUrgentItemsLeaveTurnsToOthers(t *testing.T) {
	idle := func(*Tx, string) (Result, error) { return Result{}, nil }
	r := newRig(t, nil, labeler(idle), actor{Contract{Name: "other"}, idle})
	for _, s := range services(5) {
		r.commit(store.CreateOp(s))
	}
	if i := slices.IndexFunc(r.rest(), func(o Outcome) bool { return o.Controller == "other" }); i != 1 {
		t.Errorf("it runs after %d urgent items, want 1", i)
	}
}

func TestBacklogLeavesTurnsToOthers(t *testing.T) {
	r := newRig(t, services(50), batched(func(*Tx, *v1.Service) {}), actor{Contract{Name: "other"}, func(*Tx, string) (Result, error) { return Result{}, nil }})
	r.now = r.now.Add(time.Second)
	if i := slices.IndexFunc(r.rest(), func(o Outcome) bool { return o.Controller == "other" }); i != 1 {
		t.Errorf("it runs after %d items of the backlog, want 1", i)
	}
}
