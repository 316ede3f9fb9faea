package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// fakeMembers admits nodes with a real issuer, and records heartbeats and tunnels.
type fakeMembers struct {
	*pki.Issuer
	mem     *memstore.Store
	heard   chan string
	reached chan *client.Store
}

func (m fakeMembers) CreateToken(ctx context.Context, w rpc.TokenParams) (rpc.IssuedToken, error) {
	text, t, err := m.CreateTokenFor(ctx, v1.TokenSpec{User: w.User, Role: v1.Role(w.Role), Project: w.Project, Uses: w.Uses}, w.TTL)
	if err != nil {
		return rpc.IssuedToken{}, err
	}
	return rpc.IssuedToken{Text: text, ID: t.Metadata.Name, Expires: t.Spec.Expires, Address: "here:1"}, nil
}

func (m fakeMembers) Join(ctx context.Context, j rpc.JoinParams) (rpc.JoinResult, error) {
	cert, role, err := m.Issuer.Join(ctx, j.Token, j.Name, j.Address, j.CSR)
	return rpc.JoinResult{Certificate: cert, Cluster: "c", Role: string(role)}, err
}

func (m fakeMembers) Renew(ctx context.Context, node string, csr []byte) (rpc.RenewResult, error) {
	cert, role, err := m.Issuer.Renew(ctx, node, csr)
	return rpc.RenewResult{Certificate: cert, Role: string(role)}, err
}

func (fakeMembers) RecordRelayed(map[string]int64) error { return nil }

func (fakeMembers) Yield(string, rpc.StoreID) error { return nil }

func (fakeMembers) Unlock(context.Context, rpc.UnlockParams) ([]rpc.UnlockResult, error) {
	return nil, nil
}

func (fakeMembers) Lock(context.Context, *rpc.LockParams) (rpc.LockStatus, error) {
	return rpc.LockStatus{}, nil
}

func (fakeMembers) Managers(context.Context, bool) ([]rpc.MemberStatus, rpc.StoreID, error) {
	return nil, rpc.StoreID{}, nil
}

func (fakeMembers) AddMember(_ context.Context, node string, w rpc.AddMemberParams) (rpc.AddMemberResult, error) {
	return rpc.AddMemberResult{ID: 7, Peers: []string{node, w.Address}}, nil
}

func (m fakeMembers) Login(ctx context.Context, l rpc.LoginParams) (rpc.LoginResult, error) {
	cert, u, err := m.Issuer.Login(ctx, l.Token, l.User, l.CSR)
	if err != nil {
		return rpc.LoginResult{}, err
	}
	return rpc.LoginResult{Certificate: cert, Cluster: "c", Role: string(u.Spec.Role), User: u.Metadata.Name}, nil
}

func (m fakeMembers) RecordHeartbeat(node string, applied int64) {
	m.heard <- fmt.Sprint(node, " ", applied)
}

func (m fakeMembers) Addresses() ([]string, error) { return []string{"here:1", "there:1"}, nil }

func (m fakeMembers) AcceptTunnel(ctx context.Context, node string, c *rpc.StreamConn) error {
	s, err := client.NewFromConn("node "+node, c)
	if err != nil {
		return err
	}
	defer s.Close()
	m.reached <- s
	select {
	case <-c.Done():
	case <-ctx.Done():
	}
	return nil
}

// cluster is a manager that serves with keys, and a worker w1 that has joined it.
type cluster struct {
	*fixture
	members fakeMembers
	nodes   access.Nodes
	address string
	dir     string
	worker  *client.Store
	keys    *pki.Node
	first   *pki.Node // that had the same name before
	token   string    // once more
}

func newCluster(t *testing.T, change func(*Config)) *cluster {
	t.Helper()
	c := &cluster{dir: t.TempDir(), members: fakeMembers{heard: make(chan string, 10), reached: make(chan *client.Store, 1)}}
	c.fixture = serve(t, func(cfg *Config) {
		c.members.mem = cfg.Store.(*memstore.Store)
		var err error
		if c.members.Issuer, err = pki.OpenIssuer(c.dir, cfg.Store, time.Now); err != nil {
			t.Fatal(err)
		}
		cfg.Membership, cfg.Nodes = c.members, &c.nodes
		c.nodes.Store, c.nodes.IsManager = cfg.Store, func(node string) bool { return node == "m1" }
		if change != nil {
			change(cfg)
		}
	})
	config, err := pki.ServerConfig(c.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	l, err := ListenTLS("127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	c.serveOn(t, l)
	c.address = l.Addr().String()
	c.nodes.OnRemoved = func(node, key string) {
		c.CloseConns(node, func(x *x509.Certificate) bool { return pki.KeyFingerprint(x) == key })
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan bool)
	go func() { defer close(ended); c.nodes.Follow(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	c.joins(t)
	return c
}

// joins makes the worker a node with a token that an administrator made.
func (c *cluster) joins(t *testing.T) {
	t.Helper()
	made, err := c.dial(t).Membership.CreateToken(t.Context(), rpc.TokenParams{Role: "worker", TTL: time.Hour, Uses: 2})
	if err != nil || made.Address != "here:1" || time.Until(made.Expires) < 59*time.Minute {
		t.Fatal(made, err)
	}
	c.token = made.Text
	token, err := pki.ParseToken(made.Text)
	if err != nil {
		t.Fatal(err)
	}
	a, err := pki.NewJoinRequest("w1", token.Pin)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := a.CSR()
	if err != nil {
		t.Fatal(err)
	}
	j, err := c.as(t, a.TLS()).Membership.Join(t.Context(), rpc.JoinParams{Token: made.Text, Name: "w1", CSR: csr})
	if err != nil || j.Cluster != "c" || j.Role != "worker" {
		t.Fatal(j, err)
	}
	dir := t.TempDir()
	if err := a.Save(dir, j.Certificate, nil); err != nil {
		t.Fatal(err)
	}
	if c.keys, err = pki.OpenNode(dir); err != nil {
		t.Fatal(err)
	}
	c.worker = c.as(t, c.keys.TLS())
}

// as returns the API over the port with somebody's keys.
func (c *cluster) as(t *testing.T, config *tls.Config) *client.Store {
	t.Helper()
	s, err := client.Dial(c.address, client.Options{TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// nobody returns a TLS configuration without a certificate.
func (c *cluster) nobody(t *testing.T) *tls.Config {
	token, err := pki.ParseToken(c.token)
	if err != nil {
		t.Fatal(err)
	}
	a, err := pki.NewJoinRequest("x", token.Pin)
	if err != nil {
		t.Fatal(err)
	}
	return a.TLS()
}

// calls returns all calls but Join.
func calls(ctx context.Context, s *client.Store) map[string]func() error {
	key := meta.Key{Kind: "Node", Name: "w1"}
	return map[string]func() error{
		"Get":       func() error { _, err := s.Get(ctx, key); return err },
		"List":      func() error { _, _, err := s.List(ctx); return err },
		"Watch":     func() error { return (<-s.Watch(ctx, 0)).Err },
		"Commit":    func() error { _, err := s.Commit(ctx, put(aService("web"))); return err },
		"ListLogs":  func() error { _, err := s.Host.ListLogs(ctx, nil); return err },
		"LastLines": func() error { _, err := s.Host.LastLines(ctx, nil); return err },
		"Logs": func() error {
			return s.Host.ReadLogs(ctx, "t", host.LogOptions{}, func(host.LogLine) error { return nil })
		},
		"Exec":       func() error { _, err := s.Host.Exec(ctx, "t", host.Command{Args: []string{"x"}}); return err },
		"Forward":    func() error { _, err := s.Host.DialTask(ctx, "t", 80); return err },
		"ReadFiles":  func() error { return s.Host.ReadFiles(ctx, "t", "/", io.Discard) },
		"WriteFiles": func() error { return s.Host.WriteFiles(ctx, "t", "/", "x", strings.NewReader("")) },
		"Usage":      func() error { _, err := s.Host.Usage(ctx); return err },
		"History":    func() error { _, err := s.Host.History(ctx, "", nil); return err },
		"Refusals":   func() error { _, err := s.Host.Refusals(ctx, "t"); return err },
		"Images":     func() error { _, err := s.Host.ListImages(ctx); return err },
		"Import": func() error {
			_, err := s.Host.ImportImage(ctx, strings.NewReader(""), host.ImportOptions{})
			return err
		},
		"Remove":  func() error { return s.Host.RemoveImage(ctx, "x") },
		"Pin":     func() error { return s.Host.PinImage(ctx, "x", true) },
		"Pulls":   func() error { _, err := s.Host.Pulls(ctx); return err },
		"Info":    func() error { _, err := s.Info(ctx); return err },
		"Graph":   func() error { _, err := s.Graph(ctx); return err },
		"Why":     func() error { _, err := s.Why(ctx, key); return err },
		"Stop":    func() error { return s.Stop(ctx, false) },
		"Reports": func() error { return s.Reports(ctx, func(rpc.Report) error { return nil }) },
		"CreateToken": func() error {
			_, err := s.Membership.CreateToken(ctx, rpc.TokenParams{Role: "worker", TTL: time.Hour, Uses: 1})
			return err
		},
		"Renew":     func() error { _, err := s.Membership.Renew(ctx, nil); return err },
		"Heartbeat": func() error { return s.Membership.Heartbeat(ctx, each(time.Hour), func([]string) {}) },
		"Reach": func() error {
			return s.Membership.ServeTunnel(ctx, func(l net.Listener) error {
				c, err := l.Accept()
				_, err2 := c.Read(make([]byte, 1))
				return errors.Join(err, err2)
			})
		},
	}
}

// TestWithoutACertificate: everything but joining is refused, over both protocols.
func TestWithoutACertificate(t *testing.T) {
	c := newCluster(t, nil)
	s := c.as(t, c.nobody(t))
	for what, call := range calls(t.Context(), s) {
		if err := call(); !errors.Is(err, store.ErrForbidden) && what != "Reach" || err == nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: c.nobody(t)}, Timeout: soon}
	defer web.CloseIdleConnections()
	for _, path := range []string{"/v1/nodes", "/v1/nodes/w1", "/metrics", "/debug/pprof/", "/healthz", "/"} {
		r, err := web.Get("https://" + c.address + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		_ = r.Body.Close()
		if r.StatusCode != http.StatusUnauthorized || !strings.Contains(string(body), "needs a certificate") {
			t.Errorf("%s: %s %s", path, r.Status, body)
		}
	}
}

// forAWorker are the calls that a worker needs.
var forAWorker = map[string]bool{"Get": true, "List": true, "Watch": true, "Commit": true, "Renew": true, "Heartbeat": true, "Reach": true}

func TestWorkerCallsOnlyWhatItNeeds(t *testing.T) {
	c := newCluster(t, nil)
	for what, call := range calls(t.Context(), c.worker) {
		if forAWorker[what] {
			continue
		}
		if err := call(); !errors.Is(err, store.ErrForbidden) || !strings.Contains(err.Error(), "not allowed for worker w1") {
			t.Errorf("%s: %v", what, err)
		}
	}
	if o, err := c.worker.Get(t.Context(), meta.Key{Kind: "Node", Name: "w1"}); err != nil || o.Key().Name != "w1" {
		t.Errorf("its own node: %v", err)
	}
	all, _, err := c.worker.List(t.Context())
	if err != nil || len(all) != 1 {
		t.Errorf("it lists %d objects, %v", len(all), err)
	}
	if _, err := c.worker.Commit(t.Context(), put(aService("web"))); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("it writes a service: %v", err)
	}
	csr, err := c.keys.CSR()
	if err != nil {
		t.Fatal(err)
	}
	renewed, err := c.worker.Membership.Renew(t.Context(), csr)
	cert := renewed.Certificate
	if err == nil {
		err = c.keys.SetCertificate(cert)
	}
	if err != nil {
		t.Errorf("it cannot renew: %v", err)
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: c.keys.TLS()}, Timeout: soon}
	defer web.CloseIdleConnections()
	if r, err := web.Get("https://" + c.address + "/v1/services"); err != nil || r.StatusCode != http.StatusForbidden {
		t.Errorf("it reads over HTTP: %v %v", r, err)
	}
}

// TestRefusalsAreLoggedOnce: a thousand attempts do not fill the log.
func TestRefusalsAreLoggedOnce(t *testing.T) {
	lines := make(chan string, 1000)
	c := newCluster(t, func(cfg *Config) {
		cfg.Log = funcr.New(func(_, args string) { lines <- args }, funcr.Options{})
	})
	for range 50 {
		if _, err := c.worker.Graph(t.Context()); !errors.Is(err, store.ErrForbidden) {
			t.Fatal(err)
		}
	}
	if len(lines) != 1 {
		t.Errorf("%d lines", len(lines))
	}
	if l := <-lines; !strings.Contains(l, "refused") || !strings.Contains(l, "w1") || !strings.Contains(l, "127.0.0.1") {
		t.Errorf("the log says %s", l)
	}
}

func each(d time.Duration) *client.Heartbeats { return &client.Heartbeats{Interval: d} }

func TestHeartbeat(t *testing.T) {
	c := newCluster(t, nil)
	ctx, stop := context.WithCancel(t.Context())
	answered, ended, turns := make(chan string, 10), make(chan error, 1), make(chan int64, 2)
	go func() {
		ended <- c.worker.Membership.Heartbeat(ctx, &client.Heartbeats{Interval: time.Hour, Revisions: turns}, func(all []string) { answered <- strings.Join(all, " ") })
	}()
	for _, want := range []string{"w1 0", "w1 7"} { // the second one at once, not after the interval
		if said := <-c.members.heard; said != want {
			t.Errorf("heard %s, want %s", said, want)
		}
		turns <- 7
	}
	if all := <-answered; all != "here:1 there:1" {
		t.Errorf("managers are at %q", all)
	}
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// TestSilentManager: a connection on which no answers arrive is noticed.
func TestSilentManager(t *testing.T) {
	end := make(chan struct{})
	c := newCluster(t, func(cfg *Config) { cfg.Membership = stuck{cfg.Membership, end} })
	defer close(end)
	err := c.worker.Membership.Heartbeat(t.Context(), each(20*time.Millisecond), func([]string) {})
	if !errors.Is(err, client.ErrNoAnswer) {
		t.Error(err)
	}
}

// stuck receives heartbeats and does not return until the end.
type stuck struct {
	Membership
	end chan struct{}
}

func (s stuck) RecordHeartbeat(string, int64) { <-s.end }

// TestReach: a manager can call a worker over the worker's own connection until that ends.
func TestReach(t *testing.T) {
	leaks(t)
	c := newCluster(t, nil)
	f := &fakeInside{commands: map[string]func(context.Context, host.Command) (int, error){
		"cat": func(_ context.Context, c host.Command) (int, error) {
			_, err := io.Copy(c.Stdout, c.Stdin)
			return 3, err
		},
	}}
	node := serve(t, func(c *Config) { c.Hosts = fake.API{TaskExec: f} })
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.worker.Membership.ServeTunnel(ctx, node.Serve) }()
	there := <-c.members.reached
	big := strings.Repeat("0123456789", 100_000)
	for range 2 {
		var out strings.Builder
		code, err := there.Host.Exec(t.Context(), "web-1", host.Command{Args: []string{"cat"}, Stdin: strings.NewReader(big), Stdout: &out})
		if code != 3 || err != nil || out.String() != big {
			t.Errorf("%d %v, %d bytes", code, err, out.Len())
		}
	}
	if _, err := there.Host.Exec(t.Context(), "web-1", host.Command{Args: []string{"none"}}); !errors.Is(err, host.ErrNoCommand) {
		t.Errorf("an error of the other side: %v", err)
	}
	stop()
	<-ended
	deadline := time.Now().Add(soon)
	for err := error(nil); !errors.Is(err, client.ErrUnavailable); time.Sleep(time.Millisecond) {
		if _, err = there.Host.Exec(t.Context(), "web-1", host.Command{Args: []string{"none"}}); time.Now().After(deadline) {
			t.Fatal("the connection has ended, and the manager is told: ", err)
		}
	}
}
