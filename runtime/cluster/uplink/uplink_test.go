package uplink

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// boss is a manager behind a proxy that can be closed, or get stuck.
type boss struct {
	address  string
	beats    atomic.Int64
	reached  atomic.Int64
	epoch    atomic.Int64 // as a successor
	revision atomic.Int64 // what it adds to that of its store
	mu       sync.Mutex
	told     []string
	claim    pki.StoreClaim
	useless  error
	stuck    bool
	conns    []net.Conn
	proxy    net.Listener
	behind   string // where the proxy connects to
	desk     *pki.Issuer
	api      *server.Server
	service  *membership.Service // that keeps the connections to workers, or nil
}

func (m *boss) CreateToken(context.Context, rpc.TokenParams) (rpc.IssuedToken, error) {
	return rpc.IssuedToken{}, store.ErrForbidden
}

func (m *boss) Join(ctx context.Context, j rpc.JoinParams) (rpc.JoinResult, error) {
	cert, role, err := m.desk.Join(ctx, j.Token, j.Name, j.Address, j.CSR)
	return rpc.JoinResult{Certificate: cert, Cluster: "c", Role: string(role)}, err
}

func (m *boss) Renew(context.Context, string, []byte) (rpc.RenewResult, error) {
	return rpc.RenewResult{}, store.ErrForbidden
}

func (m *boss) AddMember(context.Context, string, rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	return rpc.AddMemberResult{}, store.ErrForbidden
}

func (m *boss) Login(context.Context, rpc.LoginParams) (rpc.LoginResult, error) {
	return rpc.LoginResult{}, store.ErrForbidden
}

func (m *boss) RenewUser(context.Context, string, []byte) ([]byte, error) {
	return nil, store.ErrForbidden
}

func (m *boss) RecordRelayed(map[string]int64) error { return nil }

func (m *boss) Yield(string, rpc.StoreID) error { return nil }

func (*boss) Unlock(context.Context, rpc.UnlockParams) ([]rpc.UnlockResult, error) {
	return nil, nil
}

func (*boss) Lock(context.Context, *rpc.LockParams) (rpc.LockStatus, error) {
	return rpc.LockStatus{}, nil
}

func (m *boss) Managers(context.Context, bool) ([]rpc.MemberStatus, rpc.StoreID, error) {
	return nil, rpc.StoreID{}, nil
}

func (m *boss) RecordHeartbeat(string, int64) { m.beats.Add(1) }

func (m *boss) Addresses() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.told, m.useless
}

func (m *boss) AcceptTunnel(ctx context.Context, node string, c *rpc.StreamConn) error {
	m.reached.Add(1)
	defer m.reached.Add(-1)
	if m.service != nil {
		return m.service.Conns.AcceptTunnel(ctx, node, c)
	}
	select {
	case <-c.Done():
	case <-ctx.Done():
	}
	return nil
}

func (m *boss) set(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

type aheadStore struct {
	store.Store
	of *boss
}

func (s aheadStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	rev, err := s.Store.Commit(ctx, ops...)
	return rev + s.of.revision.Load(), err
}

// managersOf makes managers with one authority, and a directory with the keys of one of their workers.
func managersOf(t *testing.T, dir string, count int) (all []*boss) {
	t.Helper()
	authority := t.TempDir()
	s := memstore.New()
	desk, err := pki.OpenIssuer(authority, s, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for range count {
		all = append(all, newManager(t, authority, s))
	}
	text, _, err := desk.CreateToken(t.Context(), "", v1.RoleWorker, time.Hour, 1)
	if err != nil {
		t.Fatal(err)
	}
	token, _ := pki.ParseToken(text)
	a, err := pki.NewJoinRequest("w1", token.Pin)
	if err != nil {
		t.Fatal(err)
	}
	all[0].desk = desk
	csr, err := a.CSR()
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(all[0].address, client.Options{TLS: a.TLS()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	j, err := c.Membership.Join(t.Context(), rpc.JoinParams{Token: token.String(), Name: "w1", CSR: csr})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Save(dir+"/keys", j.Certificate, nil); err != nil {
		t.Fatal(err)
	}
	return all
}

func newManager(t *testing.T, authority string, s store.Store) *boss {
	t.Helper()
	m := &boss{}
	claim := func() (c pki.StoreClaim) {
		m.set(func() { c = m.claim })
		return c
	}
	api := server.New(server.Config{Store: memstore.New(), Kinds: v1.Kinds, Membership: m, SuccessorEpoch: m.epoch.Load, Claim: claim,
		Nodes: &access.Nodes{Store: aheadStore{s, m}, IsManager: func(string) bool { return false }}, Log: logr.Discard()})
	m.api = api
	c, err := pki.ServerConfig(authority, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	l, err := server.ListenTLS("127.0.0.1:0", c)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = api.Serve(l) }()
	m.behind = l.Addr().String()
	m.open(t, "127.0.0.1:0")
	t.Cleanup(func() {
		m.close()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_ = api.Shutdown(ctx)
	})
	return m
}

// open starts the proxy.
func (m *boss) open(t *testing.T, at string) {
	t.Helper()
	proxy, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	m.address = proxy.Addr().String()
	m.set(func() { m.proxy = proxy })
	go func() {
		for {
			in, err := proxy.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", m.behind)
			if err != nil {
				_ = in.Close()
				continue
			}
			m.set(func() { m.conns = append(m.conns, in, out) })
			go m.pass(in, out)
			go m.pass(out, in)
		}
	}()
}

// pass discards what arrives while the proxy is stuck.
func (m *boss) pass(from, to net.Conn) {
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		stuck := false
		m.set(func() { stuck = m.stuck })
		if !stuck && n > 0 {
			_, _ = to.Write(b[:n])
		}
		if err != nil {
			_ = to.Close()
			return
		}
	}
}

func (m *boss) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.proxy.Close()
	for _, c := range m.conns {
		_ = c.Close()
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(60 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not in time: " + what)
		}
	}
}

// goesTo waits until the worker sends its heartbeats to a manager, which can also call it.
func goesTo(t *testing.T, what string, m *boss) {
	t.Helper()
	beats := m.beats.Load()
	eventually(t, what, func() bool { return m.beats.Load() > beats && m.reached.Load() > 0 })
}

// TestUplinkMovesOn: a worker learns the addresses of the managers, saves them only when they change, and turns to another manager if one is gone,
// silent or useless.
func TestUplinkMovesOn(t *testing.T) {
	dir := t.TempDir()
	all := managersOf(t, dir, 3)
	first, second, third := all[0], all[1], all[2]
	id := membership.Identity{Name: "w1", Cluster: "c", Role: v1.RoleWorker, Managers: []string{first.address}}
	if err := id.Save(dir); err != nil {
		t.Fatal(err)
	}
	two, rest := []string{first.address, second.address}, []string{second.address, third.address}
	first.told, second.told, third.told = two, rest, rest
	self := &membership.Self{DataDir: dir}
	if err := self.Load(""); err != nil {
		t.Fatal(err)
	}
	var writes atomic.Int64
	save := func(m []string) error {
		writes.Add(1)
		return self.Update(func(id *membership.Identity) { id.Managers = m })
	}
	u, err := Open(id.Managers, self.KeysDir(), "", save, logr.Discard())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer func() { cancel(); work.Wait(); _ = u.Close() }()
	pace := make(chan time.Duration, 1)
	pace <- time.Hour // a manager that is silent for twice as long is left, which must not happen by chance on a busy machine
	news := make(chan int64)
	work.Go(func() { u.SendHeartbeats(ctx, pace, news, func(error) {}) })
	work.Go(func() { // each is a reason for a heartbeat
		for n := int64(1); ctx.Err() == nil; n++ {
			select {
			case news <- n:
				delay.Sleep(ctx, 20*time.Millisecond)
			case <-ctx.Done():
			}
		}
	})
	work.Go(func() { u.ServeTunnels(ctx, holdOpen) })
	kept := func() []string {
		id, err := membership.ReadIdentity(dir)
		if err != nil {
			t.Error(err)
		}
		return id.Managers
	}
	goesTo(t, "the first manager is used", first)
	eventually(t, "both managers are known", func() bool { return slices.Equal(kept(), two) })
	beats := first.beats.Load()
	eventually(t, "more heartbeats", func() bool { return first.beats.Load() > beats+2 })
	if w := writes.Load(); w != 1 {
		t.Errorf("one change is written %d times", w)
	}
	first.set(func() { first.stuck = true })
	pace <- 500 * time.Millisecond
	eventually(t, "a silent manager is left", func() bool { return second.beats.Load()+third.beats.Load() > 0 })
	pace <- time.Hour
	eventually(t, "those who are now managers are known", func() bool { return slices.Equal(kept(), rest) })
	second.close()
	goesTo(t, "a manager that is gone is left", third)
	if w := writes.Load(); w != 2 {
		t.Errorf("two changes are written %d times", w)
	}
	second.open(t, second.address)
	third.set(func() { third.useless = store.ErrUnavailable })
	goesTo(t, "a manager that says that it is of no use is left", second)
	if left, _ := filepath.Glob(filepath.Join(dir, "*.new")); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	if info, _ := os.Stat(filepath.Join(dir, membership.IdentityFile)); info.Mode().Perm() != 0o600 {
		t.Errorf("mode %o", info.Mode().Perm())
	}
}

// TestManagerStopsAtOnce: a manager that had called a worker took ten seconds to stop, so that its node was considered down.
func TestManagerStopsAtOnce(t *testing.T) {
	dir := t.TempDir()
	m := managersOf(t, dir, 1)[0]
	m.service = membership.NewService(&membership.Member{Env: membership.Env{Self: &membership.Self{}}}, nil)
	u, err := Open([]string{m.address}, dir+"/keys", "", func([]string) error { return nil }, logr.Discard())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer func() { cancel(); work.Wait(); _ = u.Close() }()
	worker := server.New(server.Config{Store: memstore.New(), Kinds: v1.Kinds, Log: logr.Discard()})
	work.Go(func() { u.ServeTunnels(ctx, worker.Serve) })
	eventually(t, "the worker answers", func() bool {
		s, err := m.service.Conns.DialNode("w1")
		if err == nil {
			_, _, err = s.List(ctx)
		}
		return err == nil
	})
	patience, done := context.WithTimeout(ctx, 20*time.Second)
	defer done()
	if err := m.api.Shutdown(patience); err != nil {
		t.Error(err)
	}
}

// holdOpen serves nothing on a connection until it ends.
func holdOpen(l net.Listener) error {
	c, err := l.Accept()
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, c)
	return errors.Join(err, l.Close())
}

// A worker that has lost its keys still starts its tasks.
func TestUplinkWithoutKeys(t *testing.T) {
	u, err := Open([]string{"127.0.0.1:1"}, t.TempDir(), "", func([]string) error { return nil }, logr.Discard())
	if err != nil {
		t.Fatal(err)
	}
	if err := u.Close(); err != nil {
		t.Error(err)
	}
}
