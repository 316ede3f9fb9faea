package node

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr/testr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/store/etcd"
)

// A manager that hears while it starts that it is none any more begins anew, and does not end with what its store last said.
func TestOvertakenWhileStarting(t *testing.T) {
	dir := t.TempDir()
	if err := (membership.Identity{Name: "m5", Cluster: "C"}).Save(dir); err != nil {
		t.Fatal(err)
	}
	n := New(t.Context(), Config{DataDir: dir, Log: testr.New(t)})
	if err := n.Self.Load(""); err != nil {
		t.Fatal(err)
	}
	q, err := etcd.Start(t.Context(), etcd.Config{DataDir: dir + "/etcd", Name: "m5", Kinds: v1.Kinds, Log: n.Log})
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	n.Member.Etcd.Store(q)
	n.Link.Store = q.Store()
	q.StopWith(etcd.ErrRecovered)
	if err := n.ControlPlane.Open(t.Context()); !errors.Is(err, membership.ErrRestart) {
		t.Errorf("the start ends with %v", err)
	}
	if kept, _ := filepath.Glob(dir + "/etcd.before-*"); len(kept) != 1 {
		t.Errorf("kept of its store: %v", kept)
	}
}
