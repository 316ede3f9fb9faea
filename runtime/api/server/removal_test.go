package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// holder is a node, user or program, with the object whose deletion removes it.
type holder struct {
	key     meta.Key
	options client.Options
}

// admit returns a holder of a role. The name "program" gets a credential.
func (c *cluster) admit(t *testing.T, name string, role v1.Role) holder {
	t.Helper()
	switch {
	case name == "program":
		token := c.credential(t, pki.Author{}, name, v1.TokenSpec{Role: role})
		return holder{meta.Key{Kind: "Token", Name: name}, client.Options{TLS: token.TLS(), Credential: token.Encode()}}
	case role.IsUserRole():
		return holder{meta.Key{Kind: "User", Name: name}, client.Options{TLS: c.login(t, role, name).keys.TLS()}}
	}
	text, _, err := c.members.Issuer.CreateToken(t.Context(), "", role, time.Hour, 1)
	token, parseErr := pki.ParseToken(text)
	request, requestErr := pki.NewJoinRequest(name, token.Pin)
	csr, csrErr := request.CSR()
	params := rpc.JoinParams{Token: text, Name: name, Address: name + ":7070", CSR: csr}
	joined, joinErr := c.as(t, request.TLS()).Membership.Join(t.Context(), params)
	dir := t.TempDir()
	saveErr := request.Save(dir, joined.Certificate, nil)
	keys, openErr := pki.OpenNode(dir)
	if err := errors.Join(err, parseErr, requestErr, csrErr, joinErr, saveErr, openErr); err != nil {
		t.Fatal(err)
	}
	return holder{meta.Key{Kind: "Node", Name: name}, client.Options{TLS: keys.TLS()}}
}

func (h holder) dial(t *testing.T, address string) *client.Store {
	t.Helper()
	s, err := client.Dial(address, h.options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// checkShutOut tries the doors of a manager.
func (h holder) checkShutOut(t *testing.T, when, address string) {
	t.Helper()
	s := h.dial(t, address)
	for what, call := range calls(t.Context(), s) {
		seesOnlyTheCluster := h.key.Kind == "Node" && (what == "List" || what == "Watch")
		if !seesOnlyTheCluster && call() == nil {
			t.Errorf("%s: %s succeeds", when, what)
		}
	}
	if _, err := s.Membership.Whoami(t.Context()); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("%s: Whoami: %v", when, err)
	}
	if all, _, _ := s.List(t.Context()); len(all) > 0 {
		t.Errorf("%s: it sees %s", when, all[0].Key())
	}
	web := &http.Transport{TLSClientConfig: h.options.TLS.Clone(), DisableKeepAlives: true}
	for _, path := range []string{"/v1/nodes", "/v2/", "/metrics", rpc.FetchPath + "db"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+h.options.Credential)
		answer, err := web.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != http.StatusUnauthorized && answer.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %s: %s", when, path, answer.Status)
		}
	}
}

// restarted returns the address of a second server, which knows only what is in the store.
func (c *cluster) restarted(t *testing.T) string {
	t.Helper()
	f := serve(t, func(cfg *Config) {
		cfg.Store, cfg.Membership, cfg.Hosts = c.store, c.members, fake.API{Registry: fake.NewRegistry()}
		cfg.Nodes = &access.Nodes{Store: c.store, IsManager: c.nodes.IsManager}
	})
	config, err := pki.ServerConfig(c.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	l, err := ListenTLS("127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)
	return l.Addr().String()
}

// TestRemovalShutsEveryDoor removes a holder of each role while it is connected. It then calls again, as it would after
// a cut or a restart, also at a manager that has restarted.
func TestRemovalShutsEveryDoor(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: fake.NewRegistry()} })
	commit(t, c.store, put(meta.New[v1.Authority](v1.AuthorityName)))
	guarded := removal.Store{Store: c.store, CheckRemove: func(context.Context, []string) error { return nil }}
	for _, tc := range []struct {
		name string
		role v1.Role
	}{
		{"w2", v1.RoleWorker}, {"m2", v1.RoleManager}, {"m1", v1.RoleManager}, // m1 stays a member of the store
		{"vera", v1.RoleViewer}, {"tom", v1.RoleTechnician}, {"otto", v1.RoleOperator}, {"anna", v1.RoleAdmin},
		{"program", v1.RoleViewer}, {"program", v1.RoleTechnician}, {"program", v1.RoleOperator}, {"program", v1.RoleAdmin},
	} {
		t.Run(tc.name+"/"+string(tc.role), func(t *testing.T) {
			h := c.admit(t, tc.name, tc.role)
			s := h.dial(t, c.address)
			_, rev, err := s.List(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			watch := s.Watch(t.Context(), rev)
			commit(t, c.store, put(aService(tc.name+string(tc.role))))
			if b := <-watch; b.Err != nil {
				t.Fatal(b.Err)
			}
			commit(t, guarded, store.Op{Verb: store.Delete, Key: h.key, Guard: store.Any})
			for b, open := <-watch; open && b.Err == nil; {
				b, open = <-watch
			}
			h.checkShutOut(t, "on a new connection", c.address)
			if h.key.Kind == "Node" { // not even a new Node of its name helps
				commit(t, c.store, store.CreateOp(meta.New[v1.Node](tc.name)))
			}
			h.checkShutOut(t, "after a restart", c.restarted(t))
		})
	}
}

func TestNodeWithoutAKeyAcceptsOnlyAMember(t *testing.T) {
	c := newCluster(t, nil)
	for name, isMember := range map[string]bool{"m1": true, "m2": false} {
		h := c.admit(t, name, v1.RoleManager)
		commit(t, c.store, put(meta.New[v1.Node](name)))
		if _, err := h.dial(t, c.restarted(t)).Membership.Whoami(t.Context()); (err == nil) != isMember {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRemovalCutsAPush(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: fake.NewRegistry()} })
	secret := password(t, c.login(t, v1.RoleOperator, "otto").keys.TLS())
	body, sender := io.Pipe()
	defer sender.Close()
	url := "https://" + c.address + "/v2/web/blobs/uploads/?digest=sha256:" + strings.Repeat("0", 64)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, body)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("otto", secret)
	go func() {
		web := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
		if answer, err := web.RoundTrip(r); err == nil {
			_ = answer.Body.Close()
		}
	}()
	pushes := func() int {
		c.mux.mu.Lock()
		defer c.mux.mu.Unlock()
		return len(c.mux.passwords)
	}
	if _, err := sender.Write([]byte("layer")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the push has begun", func() bool { return pushes() == 1 })
	commit(t, c.store, store.Op{Verb: store.Delete, Key: meta.Key{Kind: "User", Name: "otto"}, Guard: store.Any})
	eventually(t, "the push has ended", func() bool { return pushes() == 0 })
}

// TestRemovalSparesOnlyAStreamOfTheStore keeps a request to the store from protecting the other calls on its connection.
func TestRemovalSparesOnlyAStreamOfTheStore(t *testing.T) {
	stream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	c := newCluster(t, func(cfg *Config) {
		cfg.Peers.Match = func(r *http.Request) bool { return r.URL.Path == "/raft" }
		cfg.Peers.Handler = func() http.Handler { return stream }
	})
	for name, isShared := range map[string]bool{"m1": false, "m2": true} {
		web := &http.Transport{TLSClientConfig: c.admit(t, name, v1.RoleManager).options.TLS.Clone(), ForceAttemptHTTP2: isShared}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+c.address+"/raft", nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := web.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		isCut := c.CloseConns(name, func(*x509.Certificate) bool { return false }) > 0
		if isCut != isShared || answer.StatusCode != http.StatusOK {
			t.Errorf("%s, %s: cut = %v, want %v", answer.Proto, answer.Status, isCut, isShared)
		}
		_ = answer.Body.Close()
	}
}
