package membership

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/store/memstore"
	"warren.io/warren/runtime/store/migrations"
)

// startingManager returns the manager m1, and the refusals that it shows.
func startingManager(t *testing.T) (*Service, <-chan error) {
	shown := make(chan error, 10)
	m := &Member{Env: Env{Self: &Self{DataDir: t.TempDir()}, Log: logr.Discard(), API: store.NewDeferred("it is starting"),
		SetHealth: func(_ string, err error) { shown <- err }}}
	if err := errors.Join(m.Load("m1"), os.Mkdir(m.KeysDir(), 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := pki.OpenIssuer(m.KeysDir(), memstore.New(), time.Now); err != nil {
		t.Fatal(err)
	}
	if _, _, err := pki.OpenPeerCert(m.KeysDir(), m.Name); err != nil {
		t.Fatal(err)
	}
	m.modes.listed, m.modes.onList = context.WithCancel(t.Context())
	s := NewService(m, nil)
	t.Cleanup(s.Conns.close)
	return s, shown
}

// runManager serves another manager of the cluster, which is too old unless it has the service SignOn.
func runManager(t *testing.T, beside *Service, isRecent bool) (address string, stop func()) {
	config, err := pki.ServerConfig(beside.KeysDir(), "m2", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(grpc.Creds(credentials.NewTLS(config)))
	if isRecent {
		rpc.RegisterSignOnServer(g, rpc.UnimplementedSignOnServer{})
	}
	go func() { _ = g.Serve(l) }()
	t.Cleanup(g.Stop)
	return l.Addr().String(), g.Stop
}

// expectRefusal starts a wait, and returns its result to come.
func expectRefusal(t *testing.T, await func(context.Context) error, shown <-chan error) <-chan error {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- await(t.Context()) }()
	select {
	case err := <-done:
		t.Fatalf("it has not waited: %v", err)
	case err := <-shown:
		if !errors.Is(err, policy.ErrTooOld) {
			t.Fatalf("it shows %v", err)
		}
	}
	return done
}

func TestFirstStartWaitsForOldManagers(t *testing.T) {
	s, shown := startingManager(t)
	recent, _ := runManager(t, s, true)
	old, stop := runManager(t, s, false)
	s.MoreManagers = []string{recent, old}
	done := expectRefusal(t, s.AwaitOldManagers, shown)
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}

	s.MoreManagers[1], _ = runManager(t, s, false)
	recovered := Identity{Name: s.Name, Hold: true}
	if err := errors.Join(recovered.Save(s.DataDir), s.AwaitOldManagers(t.Context())); err != nil {
		t.Errorf("after a recovery: %v", err)
	}
	s.RecordRelease()
	if err := errors.Join(s.Identity().Save(s.DataDir), s.AwaitOldManagers(t.Context())); err != nil {
		t.Errorf("at the second start: %v", err)
	}
}

func TestMembersAreAskedUntilTheStoreIsRead(t *testing.T) {
	s, _ := startingManager(t)
	recent, _ := runManager(t, s, true)
	old, _ := runManager(t, s, false)
	if err := s.admit(t.Context(), recent); err != nil {
		t.Errorf("the last release: %v", err)
	}
	if err := s.admit(t.Context(), old); !errors.Is(err, policy.ErrTooOld) {
		t.Errorf("an old release: %v", err)
	}
}

func reported(name, version string, role v1.Role, state v1.NodeState) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.Version, n.Status.Role, n.Status.State = version, role, state
	return n
}

func TestFirstStartWaitsForOldWorkers(t *testing.T) {
	defer func(was time.Duration) { callInterval = was }(callInterval)
	callInterval = 500 * time.Millisecond
	s, shown := startingManager(t)
	s.Listen = ":7070"
	m, err := etcd.Start(t.Context(), EtcdConfig(filepath.Join(s.DataDir, "etcd"), s.Name))
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	s.Etcd.Store(m)
	_, err = m.Store().Commit(t.Context(), store.CreateOp(reported("m1", "0.2.3", v1.RoleManager, v1.NodeReady)),
		store.CreateOp(reported("w1", "0.2.3", v1.RoleWorker, v1.NodeReady)))
	if err != nil {
		t.Fatal(err)
	}
	var release atomic.Value
	release.Store("")
	go func() { // the worker tries again and again
		api := access.Authorizer{Nodes: &s.Conns.Nodes, OnDenied: func(access.Caller, error) {}}
		for delay.Sleep(t.Context(), time.Millisecond) {
			_ = api.Authorize(t.Context(), access.Caller{Name: "w1", Role: v1.RoleWorker, Release: release.Load().(string)}, "")
		}
	}()
	done := expectRefusal(t, s.AwaitOldWorkers, shown)
	if migrations.IsStamped(s.DataDir) {
		t.Error("the data directory is closed to the old package")
	}
	release.Store(meta.Release) // while the store still has its old version
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestWhichOldNodesHoldUpAManager(t *testing.T) {
	self, old := reported("m1", "0.2.3", v1.RoleManager, v1.NodeReady), reported("w1", "0.2.3", v1.RoleWorker, v1.NodeReady)
	for name, c := range map[string]struct {
		others []*v1.Node
		want   int
	}{
		"alone":                 {nil, 0},
		"an old worker":         {[]*v1.Node{old}, 1},
		"one that was down":     {[]*v1.Node{reported("w1", "0.2.3", v1.RoleWorker, v1.NodeDown)}, 0},
		"the last release":      {[]*v1.Node{reported("w1", meta.LastRelease, v1.RoleWorker, v1.NodeReady)}, 0},
		"a manager has gone on": {[]*v1.Node{old, reported("m2", meta.Release, v1.RoleManager, v1.NodeReady)}, 0},
	} {
		if got := oldNodesBeside("m1", append(c.others, self)); len(got) != c.want {
			t.Errorf("%s: %d nodes, want %d", name, len(got), c.want)
		}
	}
}
