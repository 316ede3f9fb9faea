package controlplane

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// busy is a store whose disk does not take the first commits in time: one of them is done all the same.
type busy struct {
	store.Store
	errs []error
}

func (b *busy) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if len(b.errs) == 0 {
		return b.Store.Commit(ctx, ops...)
	}
	err := b.errs[0]
	if b.errs = b.errs[1:]; errors.Is(err, store.ErrUnknown) {
		_, _ = b.Store.Commit(ctx, ops...)
	}
	return 0, err
}

// A first start goes on when the disk takes the Cluster, and makes one only.
func TestClusterOnABusyDisk(t *testing.T) {
	dir := t.TempDir()
	q, err := etcd.Start(t.Context(), etcd.Config{DataDir: filepath.Join(dir, "etcd"), Name: "a", Kinds: v1.Kinds, Log: logr.Discard()})
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	env := membership.Env{Self: &membership.Self{}, SetHealth: func(string, error) {}, API: store.NewDeferred("")}
	m := &ControlPlane{Env: env, Link: &cluster.Link{Member: &membership.Member{}}}
	m.Link.Member.Etcd.Store(q)
	m.RunDir, m.Networks = dir, Networks{Tasks: "10.0.0.0/16", Services: "10.1.0.0/16"}
	c, err := m.cluster(t.Context(), &busy{q.Store(), []error{store.ErrNoSpace, store.ErrUnavailable, store.ErrUnknown}})
	if err != nil {
		t.Fatal(err)
	}
	if again, err := m.cluster(t.Context(), q.Store()); err != nil || again.Spec.ID != c.Spec.ID {
		t.Errorf("another look: %+v %v", again, err)
	}
}
