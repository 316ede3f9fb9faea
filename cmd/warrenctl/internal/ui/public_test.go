package ui

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/access"
	api "warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const pageHost = "warren.test"

// testCluster is the API over TLS with real users, and a store in memory.
type testCluster struct {
	api.Membership
	t      *testing.T
	store  *countingStore
	keys   string // the directory
	issuer *pki.Issuer
	config publicConfig
	// isCutOff makes it act as a manager without a majority.
	isCutOff atomic.Bool
}

type countingStore struct {
	store.Store
	watches atomic.Int32 // that are open
}

func (s *countingStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	s.watches.Add(1)
	context.AfterFunc(ctx, func() { s.watches.Add(-1) })
	return s.Store.Watch(ctx, after)
}

func (c *testCluster) Login(ctx context.Context, p rpc.LoginParams) (rpc.LoginResult, error) {
	certificate, _, err := c.issuer.BrowserLogin(ctx, p.Token, p.User, p.CSR)
	return rpc.LoginResult{Certificate: certificate}, err
}

func (c *testCluster) Logout(ctx context.Context) error {
	if _, err := c.Addresses(); err != nil {
		return err
	}
	caller := access.CallerOf(ctx)
	return pki.Logout(context.WithoutCancel(ctx), c.store, caller.Name, pki.KeyFingerprint(caller.Cert))
}

func (c *testCluster) Addresses() ([]string, error) {
	if c.isCutOff.Load() {
		return nil, store.Unavailablef("no majority")
	}
	return nil, nil
}

func (c *testCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, store: &countingStore{Store: memstore.New()}}
	c.put(meta.New[v1.Cluster](v1.ClusterName))
	c.put(ctltest.Service("web", 1, 1, 1, 0))
	c.serve()
	return c
}

// serve starts a manager with a new authority.
func (c *testCluster) serve() {
	c.keys = c.t.TempDir()
	var err error
	c.issuer, err = pki.OpenIssuer(c.keys, c.store, time.Now)
	c.check(err)
	authority, err := os.ReadFile(filepath.Join(c.keys, "ca.crt"))
	c.check(err)
	c.config = publicConfig{Hosts: []string{pageHost}, Servers: []string{c.addManager(c.store)}, Authority: string(authority)}
}

// addManager returns the address of a manager that has a store.
func (c *testCluster) addManager(own store.Store) string {
	config, err := pki.ServerConfig(c.keys, "m", "127.0.0.1")
	c.check(err)
	l, err := api.ListenTLS("127.0.0.1:0", config)
	c.check(err)
	s := api.New(api.Config{Store: own, Kinds: v1.Kinds, Log: logr.Discard(), Membership: c})
	go func() { _ = s.Serve(l) }()
	c.t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	return l.Addr().String()
}

func (c *testCluster) put(o meta.Object) {
	c.t.Helper()
	_, err := c.store.Commit(c.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	c.check(err)
}

func (c *testCluster) changeUser(name string, change func(*v1.User)) {
	o, err := c.store.Get(c.t.Context(), meta.Key{Kind: v1.UserKind.Name, Name: name})
	c.check(err)
	u := meta.CloneOf(o.(*v1.User))
	change(u)
	c.put(u)
}

// front is the process of a published page at one manager.
type front struct {
	*testCluster
	url string
}

func (c *testCluster) publish() front {
	whoami := func(p *ctl.Program, ctx context.Context, _ []string) int {
		conn, err := p.Dial(ctl.ClientFlags{Server: ctl.DefaultServer})
		if err != nil {
			return 1
		}
		defer conn.Close()
		me, _ := conn.Membership.Whoami(ctx)
		p.Note("ran as %s", me.Name)
		return 0
	}
	web := httptest.NewServer(newPublic(c.t.Context(), &ctl.Program{Now: time.Now}, whoami, c.config))
	c.t.Cleanup(web.Close)
	return front{c, web.URL}
}

// send sends a request with headers of the form "Name: value".
func (f front) send(route, body string, headers ...string) *http.Response {
	f.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(f.t.Context(), method, f.url+path, strings.NewReader(body))
	f.check(err)
	r.Host = pageHost
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if r.Header.Set(name, value); name == "Host" {
			r.Host = value
		}
	}
	answer, err := http.DefaultClient.Do(r)
	f.check(err)
	f.t.Cleanup(func() { answer.Body.Close() })
	return answer
}

func (f front) expect(status int, route, body string, headers ...string) string {
	f.t.Helper()
	answer := f.send(route, body, headers...)
	if answer.StatusCode != status {
		f.t.Fatalf("%s with %.60q: %s, want %d", route, headers, answer.Status, status)
	}
	text, _ := io.ReadAll(answer.Body)
	return string(text)
}

var clients atomic.Int32

// logIn returns the header with the token of a new browser.
func (f front) logIn(user string, role v1.Role, project string) string {
	f.t.Helper()
	link, _, err := f.issuer.CreateTokenFor(f.t.Context(), v1.TokenSpec{User: user, Role: role, Project: project, Uses: 1}, time.Hour)
	f.check(err)
	var answer loginAnswer
	from := fmt.Sprintf("X-Forwarded-For: 2001:db8:%x::1", clients.Add(1))
	f.check(json.Unmarshal([]byte(f.expect(http.StatusOK, "POST /-/login", `{"link": "`+link+`"}`, from)), &answer))
	return "Authorization: Bearer " + answer.Token
}

const services = "GET /-/page?url=/cluster/services"

// tab has the frames of an open page.
type tab struct {
	t     *testing.T
	close func() error

	mu       sync.Mutex
	frames   []string
	hasEnded bool
}

func (f front) open(token string) *tab {
	f.t.Helper()
	answer := f.send(services, "", token)
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		f.t.Fatalf("the page: %s: %s", answer.Status, text)
	}
	x := &tab{t: f.t, close: answer.Body.Close}
	go func() {
		for lines := bufio.NewReader(answer.Body); ; {
			line, err := lines.ReadString('\n')
			x.mu.Lock()
			x.frames, x.hasEnded = append(x.frames, line), err != nil
			x.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	x.sees("services/web")
	return x
}

func (x *tab) hasSeen(text string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return strings.Contains(strings.Join(x.frames, ""), text)
}

func (x *tab) sees(text string) {
	x.t.Helper()
	ctltest.AwaitSite(x.t, "a frame with "+text, func() bool { return x.hasSeen(text) })
}

func (x *tab) ends() {
	x.t.Helper()
	ctltest.AwaitSite(x.t, "the end of the page", func() bool { x.mu.Lock(); defer x.mu.Unlock(); return x.hasEnded })
}

func TestPublicGuard(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	token := f.logIn("anna", v1.RoleViewer, "")
	const admitted = http.StatusBadRequest // the requests lack their parameters
	for _, route := range []string{"GET /-/page", "GET /-/logs", "POST /-/preview", "POST /-/run"} {
		f.expect(admitted, route, "", token, "Origin: https://"+pageHost, "Sec-Fetch-Site: same-origin")
		f.expect(admitted, route, "", token, "Host: "+pageHost+":8443", "Origin: https://"+pageHost+":8443")
		f.expect(http.StatusUnauthorized, route, "")
		f.expect(http.StatusUnauthorized, route, "", "Cookie: token="+strings.TrimPrefix(token, "Authorization: Bearer "))
		f.expect(http.StatusUnauthorized, route, "", token[:len(token)-8]+"AAAAAAAA") // the certificate without its key
	}
	for _, route := range []string{services, "POST /-/run", "GET /-/login", "POST /-/login", "POST /-/signon", "POST /-/logout"} {
		for _, foreign := range []string{"Origin: https://" + pageHost + ":8443", "Origin: http://" + pageHost, "Origin: null",
			"Origin: https://shop." + pageHost, "Sec-Fetch-Site: same-site", "Host: other.test", "Host: localhost"} {
			f.expect(http.StatusForbidden, route, "", token, foreign)
		}
	}
	answer := f.send("GET "+callbackPath+"?code=x", "", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
	h := answer.Header
	if answer.StatusCode != http.StatusOK || h.Get("Content-Security-Policy") != contentSecurityPolicy || h.Get("Strict-Transport-Security") != "" {
		t.Errorf("the way back from the provider: %s %v", answer.Status, h)
	}
	f.expect(http.StatusBadRequest, "POST /-/login", `{"link": "warren1.cut"}`)
	f.expect(http.StatusBadRequest, "POST /-/login", `{"query": "code=x&state="}`)
	f.expect(http.StatusBadRequest, "POST /-/login", `{"link": "`+strings.Repeat("a", maxLoginBody)+`"}`)
}

func TestVerbsRunAsThePerson(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	for _, user := range []string{"anna", "bob"} {
		got := f.expect(http.StatusOK, "POST /-/preview", `{"site": "cluster", "action": "scale", "name": "web"}`, f.logIn(user, v1.RoleOperator, ""))
		if !strings.Contains(got, "ran as "+user) || !strings.Contains(got, `"warrenctl scale service/web=0"`) {
			t.Errorf("the preview for %s: %s", user, got)
		}
	}
}

func TestEqualRightsShareOneWatch(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	lender := f.logIn("lena", v1.RoleViewer, "")
	first := f.open(lender)
	// The site has begun its watch when it shows a change.
	f.put(ctltest.Service("early", 1, 1, 1, 0))
	first.sees("services/early")
	alone := f.store.watches.Load()
	var others []*tab
	for i := range 49 {
		others = append(others, f.open(f.logIn(fmt.Sprint("user-", i), v1.RoleViewer, "")))
	}
	if now := f.store.watches.Load(); now != alone {
		t.Errorf("50 pages have %d watches, and one has %d", now, alone)
	}
	f.expect(http.StatusOK, "POST /-/logout", "", lender)
	first.ends()
	f.put(ctltest.Service("late", 1, 1, 1, 0))
	for i, x := range others {
		if x.sees("services/late"); x.hasSeen("lena") || !x.hasSeen(fmt.Sprint(">user-", i, " <")) {
			t.Errorf("page %d does not name its own user, or names another", i)
		}
	}
	for _, project := range []string{"shop", "till"} { // they read different logs
		before := f.store.watches.Load()
		f.open(f.logIn("tom-"+project, v1.RoleTechnician, project))
		ctltest.AwaitSite(t, "a watch for other rights", func() bool { return f.store.watches.Load() > before })
	}
}

// The session of the lender may hear of its new role later than the site reconnects.
func TestSharedSiteRefusesWiderRights(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	logins := newClusterLogins(t.Context(), f.config)
	wayOf := func(user string, role v1.Role) ctl.Endpoint {
		key, err := parseBrowserKey(strings.TrimPrefix(f.logIn(user, role, ""), "Authorization: Bearer "))
		f.check(err)
		way, err := logins.endpoint(key)
		f.check(err)
		return way
	}
	var changes atomic.Int32
	lending, leave := context.WithCancel(t.Context())
	x := logins.shares.join(lending, clusterSite, "viewer:", wayOf("ada", v1.RoleAdmin), func() { changes.Add(1) })
	logins.shares.join(t.Context(), clusterSite, "viewer:", wayOf("vera", v1.RoleViewer), func() {})
	defer x.Use()()
	ctltest.AwaitSite(t, "two attempts", func() bool { return changes.Load() >= 4 })
	if state := x.State(); state.Snapshot != nil || strings.Contains(state.Stale, "ada") {
		t.Errorf("with the key of an admin: %+v", state)
	}
	leave()
	ctltest.AwaitSite(t, "the list of a viewer", func() bool { return x.State().User == rpc.Identity{Role: "viewer", User: true} })
}

func TestSessionsEndAtEveryManager(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	here, there := c.publish(), c.publish()
	stays := there.open(here.logIn("logout", v1.RoleViewer, "")) // the same person's phone
	for user, end := range map[string]func(token string){
		"logout": func(token string) { here.expect(http.StatusOK, "POST /-/logout", "", token) },
		"removal": func(string) {
			_, err := c.store.Commit(t.Context(), store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.UserKind.Name, Name: "removal"}, Guard: store.Any})
			c.check(err)
		},
		"expiry": func(string) {
			c.changeUser("expiry", func(u *v1.User) { u.Status.Sessions.Items[0].Expires = time.Now().Add(200 * time.Millisecond) })
		},
	} {
		token := here.logIn(user, v1.RoleViewer, "")
		page := there.open(token)
		end(token)
		page.ends()
		there.expect(http.StatusUnauthorized, services, "", token)
		there.expect(http.StatusOK, "POST /-/logout", "", token)
	}
	c.put(ctltest.Service("late", 1, 1, 1, 0))
	stays.sees("services/late")

	token := here.logIn("otto", v1.RoleOperator, "")
	page := there.open(token)
	c.changeUser("otto", func(u *v1.User) { u.Spec.Role = v1.RoleViewer })
	page.ends()
	there.open(token).sees(">viewer<")
}

func TestWithoutMajority(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	token := c.publish().logIn("anna", v1.RoleViewer, "")
	c.isCutOff.Store(true)
	restarted := c.publish()
	restarted.open(token)
	if text := restarted.expect(http.StatusServiceUnavailable, "POST /-/logout", "", token); !strings.Contains(text, "no majority") {
		t.Errorf("the logout: %s", text)
	}
}

func TestManagerThatMissedTheLogin(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	here := c.publish()
	token := here.logIn("anna", v1.RoleViewer, "")
	page := here.open(token)
	cutOff := c.addManager(&store.Fallback{Store: store.NewDeferred("no quorum"), Local: memstore.New(), Patience: time.Hour,
		Stale: func(why error) store.Stale { return store.Stale{Reason: why} }})
	current := c.config.Servers[0]
	c.config.Servers = []string{cutOff}
	for _, route := range []string{services, "POST /-/logout"} {
		c.publish().expect(http.StatusServiceUnavailable, route, "", token)
	}
	c.config.Servers = []string{cutOff, current}
	c.publish().expect(http.StatusOK, "POST /-/logout", "", token)
	page.ends()
	here.expect(http.StatusUnauthorized, services, "", token)
}

func TestSessionOutlastsTheAuthority(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	token := c.publish().logIn("anna", v1.RoleViewer, "")
	c.serve()
	f := c.publish()
	page := f.open(token)
	f.expect(http.StatusOK, "POST /-/logout", "", token)
	page.ends()
	f.expect(http.StatusUnauthorized, services, "", token)
}

func TestStrangersLockNobodyOut(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	token := f.logIn("anna", v1.RoleViewer, "")
	attemptsUntilRefused := func(from func(int) string) (n int) {
		for ; f.send("POST /-/login", "", "X-Forwarded-For: "+from(n)).StatusCode != http.StatusTooManyRequests; n++ {
			if n > 10*totalBurst {
				t.Fatal("no limit")
			}
		}
		return n
	}
	// The ingress appends the real address to what the client claims.
	if n := attemptsUntilRefused(func(n int) string { return fmt.Sprintf("192.0.2.%d, 2001:db8::%x", n, n) }); n < clientBurst || n >= totalBurst/2 {
		t.Errorf("one client has %d attempts", n)
	}
	f.expect(http.StatusBadRequest, "POST /-/login", "", "X-Forwarded-For: 192.0.2.1")
	attemptsUntilRefused(func(n int) string { return fmt.Sprintf("10.0.%d.%d", n/256, n%256) })
	if answer := f.send(services, "", token, "X-Forwarded-For: 2001:db8::1"); answer.StatusCode != http.StatusOK {
		t.Errorf("a session at the stranger's address: %s", answer.Status)
	}
}

func TestTokenOfAnEarlierAuthorityIsNoStranger(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	token := c.publish().logIn("anna", v1.RoleViewer, "")
	c.serve()
	f := c.publish()
	f.open(token)
	ctltest.AwaitSite(t, "the limit of the address", func() bool {
		return f.send("POST /-/login", "").StatusCode == http.StatusTooManyRequests
	})
	f.expect(http.StatusOK, "POST /-/logout", "", token)
}

func TestFloodLeavesFewAddresses(t *testing.T) {
	l := newLimits()
	for i := range maxClients {
		_ = l.check(&http.Request{RemoteAddr: fmt.Sprintf("10.0.%d.%d:1", i/256, i%256)}, "")
	}
	if len(l.addresses) > maxClients/2 {
		t.Errorf("%d addresses are kept", len(l.addresses))
	}
}

func TestRequestsAndSessionsAreBounded(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t).publish()
	token := f.logIn("anna", v1.RoleViewer, "")
	var last *tab
	for range maxRequests {
		last = f.open(token)
	}
	f.expect(http.StatusTooManyRequests, services, "", token)
	f.open(f.logIn("anna", v1.RoleViewer, ""))
	f.check(last.close())
	ctltest.AwaitSite(t, "room for a request", func() bool { return f.send(services, "", token).StatusCode == http.StatusOK })

	all := sessions{byToken: map[[32]byte]*session{}}
	admit := func(user string) error {
		s := &session{}
		all.byToken[sha256.Sum256(fmt.Append(nil, len(all.byToken)))] = s
		return all.admit(s, user)
	}
	for i := range maxSessions {
		f.check(admit(fmt.Sprint(i / maxUserSessions)))
		if i == maxUserSessions-1 && admit("0") == nil {
			t.Error("one person has too many sessions")
		}
	}
	if admit("another") == nil {
		t.Error("there are too many sessions")
	}
}

func TestOnlyTheFirstProtocolIsAToken(t *testing.T) {
	r, got := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/-/shell", nil), ""
	r.Header.Set("Sec-WebSocket-Protocol", "shell, bearer.first, bearer.second")
	tokenFromProtocol(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = tokenOf(r) })).ServeHTTP(nil, r)
	if got != "first" {
		t.Errorf("token = %q, want the first", got)
	}
}

func TestStrangersHoldNoConnection(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	c.check(err)
	go serveIngress(t.Context(), l, newPublic(t.Context(), &ctl.Program{Now: time.Now}, nil, c.config).ServeHTTP, nil)
	for _, request := range []string{
		"GET /-/app.js HTTP/1.1",
		"GET /-/app.js HTTP/1.1\r\nContent-Length: 9",
		"POST /-/run HTTP/1.1\r\nTransfer-Encoding: chunked",
	} {
		conn, err := net.Dial("tcp", l.Addr().String())
		c.check(err)
		c.check(conn.SetDeadline(time.Now().Add(time.Minute)))
		fmt.Fprintf(conn, "%s\r\nHost: %s\r\n\r\n", request, pageHost)
		if answer, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 ") {
			t.Errorf("%q: %.20q, %v", request, answer, err)
		}
		conn.Close()
	}
}
