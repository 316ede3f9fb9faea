package etcdstore_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcdstore"
)

// A reader that stands still holds up nobody, misses nothing, and shares the objects of the others again when it has caught up.
func TestReadersShareOneWatch(t *testing.T) {
	s := etcdstore.New(etcd(t), v1.Kinds, etcdstore.Options{})
	start, err := s.Commit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	quick, slow := s.Watch(t.Context(), start), s.Watch(t.Context(), start)
	next := func(from <-chan store.Batch, want store.Revision) meta.Object {
		t.Helper()
		b := <-from
		if b.Err != nil || b.Revision != want {
			t.Fatalf("got revision %d, want %d: %v", b.Revision, want, b.Err)
		}
		return b.Changes[0].Object
	}
	write := func(i int) store.Revision {
		c := meta.New[v1.Service](fmt.Sprint("s", i))
		c.Spec.Image = strings.Repeat("x", 100<<10)
		rev, err := s.Commit(t.Context(), store.CreateOp(c))
		if err != nil {
			t.Fatal(err)
		}
		return rev
	}
	const many = 60 // far more than is kept in memory
	for i := range many {
		next(quick, write(i))
	}
	for i := range store.Revision(many) {
		next(slow, start+1+i)
	}
	if rev := write(many); next(quick, rev) != next(slow, rev) {
		t.Error("each reader has decoded the commit")
	}
}

func TestOneRequestAsksTheMajorityOnce(t *testing.T) {
	asked := 0
	s := etcdstore.New(etcd(t), v1.Kinds, etcdstore.Options{AwaitLeader: func(ctx context.Context) (context.Context, func(), error) {
		asked++
		return ctx, func() {}, nil
	}})
	var ops []store.Op
	for i := range 50 {
		c := meta.New[v1.Service](fmt.Sprint("s", i))
		c.Spec.Image = "hello:1"
		ops = append(ops, store.CreateOp(c))
	}
	if _, err := s.Commit(t.Context(), store.CreateOp(meta.New[v1.Cluster](v1.ClusterName))); err != nil {
		t.Fatal(err)
	}
	asked = 0
	if _, err := store.Admit(s, v1.Kinds, time.Now).Commit(t.Context(), ops...); err != nil || asked > 2 {
		t.Errorf("%d calls that need a majority, want one read and the commit: %v", asked, err)
	}
}
