package warrenctl

import (
	"context"
	"path/filepath"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// minorityStore answers reads and refuses writes, like a manager without quorum.
type minorityStore struct{ store.Store }

func (minorityStore) Commit(context.Context, ...store.Op) (store.Revision, error) {
	return 0, store.ErrUnavailable
}

func TestPromoteWithoutQuorum(t *testing.T) {
	node, v := meta.New[v1.Node]("n1"), meta.New[v1.Volume]("db")
	node.Status.State = v1.NodeReady
	v.Spec.Standby.Every = 1
	v.Status.Node, v.Status.Made = "n1", true
	standby := &v.Status.Standby
	standby.Node, standby.Turn = "n2", 2
	standby.Copy.Turn, standby.Copy.Time = 2, ctltest.Noon

	n := &live{t: t, dir: t.TempDir(), mem: memstore.New()}
	if _, err := n.mem.Commit(t.Context(), store.CreateOp(node), store.CreateOp(v)); err != nil {
		t.Fatal(err)
	}
	l, err := server.ListenUnix(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	n.server = server.New(server.Config{Store: minorityStore{n.mem}, Kinds: v1.Kinds})
	go func() { _ = n.server.Serve(l) }()
	defer n.down()

	got := say(t.Context(), "unix://"+filepath.Join(n.dir, server.SocketName), "volume", "promote", "db")
	got.clear(t, "without quorum", ctl.CodeFailed, false, store.ErrUnavailable.Error())
}
