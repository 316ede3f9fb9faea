package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// credential returns one without an expiry.
func (c *cluster) credential(t *testing.T, by pki.Author, name string, spec v1.TokenSpec) pki.ProgramToken {
	t.Helper()
	text, _, err := c.members.CreateProgramToken(t.Context(), by, name, spec, 0)
	if err != nil {
		t.Fatal(err)
	}
	token, err := pki.ParseProgramToken(text)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (c *cluster) asProgram(t *testing.T, token pki.ProgramToken) *client.Store {
	t.Helper()
	s, err := client.Dial(c.address, client.Options{TLS: token.TLS(), Credential: token.Encode()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// sendBearer makes a request on a connection of its own, which stays open until the test ends.
func (c *cluster) sendBearer(t *testing.T, method, path, token string) *http.Response {
	t.Helper()
	web := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	t.Cleanup(web.CloseIdleConnections)
	r, err := http.NewRequestWithContext(t.Context(), method, "https://"+c.address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	answer, err := web.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() })
	return answer
}

func (c *cluster) changeToken(t *testing.T, name string, change func(*v1.Token)) {
	t.Helper()
	o, err := c.store.Get(t.Context(), meta.Key{Kind: "Token", Name: name})
	if err != nil {
		t.Fatal(err)
	}
	o = o.Clone()
	change(o.(*v1.Token))
	commit(t, c.store, store.UpdateOp(o))
}

// TestCredentialsCallWhatTheirRoleAllows also shows that none gets a certificate, and only an admin's a token.
func TestCredentialsCallWhatTheirRoleAllows(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: fake.NewRegistry()} })
	for _, role := range v1.UserRoles {
		token := c.credential(t, pki.Author{}, "ci."+string(role), v1.TokenSpec{Role: role})
		s, user := c.asProgram(t, token), c.login(t, role, "a-"+string(role))
		asUser := calls(t.Context(), user.Store)
		for what, call := range calls(t.Context(), s) {
			err := call()
			isAllowed := what != "Renew" && !errors.Is(asUser[what](), store.ErrForbidden)
			if what != "Reach" && errors.Is(err, store.ErrForbidden) == isAllowed || what == "Reach" && err == nil {
				t.Errorf("%s as %s: %v", what, role, err)
			}
		}
		me, err := s.Membership.Whoami(t.Context())
		if err != nil || me != (rpc.Identity{Name: "token/" + token.Name, Role: string(role)}) {
			t.Errorf("%s is %+v, %v", role, me, err)
		}
		for request, least := range map[string]v1.Role{
			"GET /v1/nodes": v1.RoleViewer, "GET /v1/secrets": v1.RoleOperator, "GET /v1/tokens": v1.RoleAdmin,
			"POST /v2/shop/web/blobs/uploads/": v1.RoleOperator,
		} {
			method, path, _ := strings.Cut(request, " ")
			code := c.sendBearer(t, method, path, token.Encode()).StatusCode
			if role.AtLeast(least) && code >= 300 || !role.AtLeast(least) && code != http.StatusForbidden {
				t.Errorf("%s as %s: %d", request, role, code)
			}
		}
		code, text := c.pushes(t, "GET", "/v2/", "anybody", token.Encode())
		if (code == http.StatusOK) == (role == v1.RoleTechnician) {
			t.Errorf("as the password of a %s: %d %s", role, code, text)
		}
	}
}

func TestCredentialForMetricsReadsNothingElse(t *testing.T) {
	c := newCluster(t, func(cfg *Config) {
		cfg.Hosts = fake.API{Registry: fake.NewRegistry()}
		cfg.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "warren_leader 1") })
		cfg.Scrapers = func(string) (Scraper, bool, error) { return nil, true, nil }
	})
	token := c.credential(t, pki.Author{}, "prometheus", v1.TokenSpec{Role: v1.RoleMetrics})
	for what, call := range calls(t.Context(), c.asProgram(t, token)) {
		if err := call(); errors.Is(err, store.ErrForbidden) == (what == "Whoami") && what != "Reach" || what == "Reach" && err == nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	want := map[string]int{
		"/metrics": http.StatusOK, "/metrics/targets": http.StatusOK, "/metrics/nodes/{name}": http.StatusOK,
		"/metrics/services/{name}/{slot}": http.StatusNotFound,
	}
	for _, row := range referenceRows(t, "Route") {
		if route := row[0]; len(row) > 2 && row[2] != "none" {
			path := strings.NewReplacer("{kind}", "services", "{name}", "web", "{slot}", "1").Replace(route)
			if code := c.sendBearer(t, "GET", path, token.Encode()).StatusCode; code != cmp.Or(want[route], http.StatusForbidden) {
				t.Errorf("%s: %d", route, code)
			}
		}
	}
	if code := c.sendBearer(t, "GET", "/metrics/../v1/services", token.Encode()).StatusCode; code < http.StatusMultipleChoices {
		t.Errorf("a path that leaves /metrics: %d", code)
	}
	if _, _, err := c.members.CreateTokenFor(t.Context(), v1.TokenSpec{Role: v1.RoleMetrics, Uses: 1}, time.Hour); err == nil {
		t.Error("a machine or a user can get the role")
	}
}

func TestCredentialKeepsItsProject(t *testing.T) {
	c := newCluster(t, nil)
	token := c.credential(t, pki.Author{}, "till", v1.TokenSpec{Role: v1.RoleTechnician, Project: "till"})
	if who, _ := c.Server.access.Credentials.Caller(t.Context(), token.Encode()); who.Project != "till" {
		t.Errorf("it is %+v", who)
	}
}

// TestCredentialHasNoLimitsOfStrangers sends a large message, and opens more connections than strangers may.
func TestCredentialHasNoLimitsOfStrangers(t *testing.T) {
	c := newCluster(t, nil)
	token := c.credential(t, pki.Author{}, "ci", v1.TokenSpec{Role: v1.RoleOperator})
	_, before, _ := c.store.List(t.Context())
	for range maxAnonymous + 1 {
		if _, _, err := c.asProgram(t, token).Only("Node").List(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if _, after, _ := c.store.List(t.Context()); after != before {
		t.Errorf("checking it has written: revision %d, then %d", before, after)
	}
	big := aService("big")
	big.Metadata.Annotate("text", strings.Repeat("x", 2*anonymousMessage))
	if _, err := c.asProgram(t, token).Commit(t.Context(), put(big)); err != nil {
		t.Error(err)
	}
}

func TestEndOfACredentialEndsItsWatches(t *testing.T) {
	c := newCluster(t, nil)
	for name, end := range map[string]func(name string){
		"revoked": func(name string) {
			commit(t, c.store, store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Token", Name: name}, Guard: store.Any})
		},
		"marked":   func(name string) { c.changeToken(t, name, func(t *v1.Token) { t.Status.Expired = true }) },
		"replaced": func(name string) { c.changeToken(t, name, func(t *v1.Token) { t.Spec.Hash = "other" }) },
	} {
		token := c.credential(t, pki.Author{}, name, v1.TokenSpec{Role: v1.RoleViewer})
		s := c.asProgram(t, token)
		_, revision, err := s.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		watch, page := s.Watch(t.Context(), revision), c.sendBearer(t, "GET", "/v1/nodes?watch=true", token.Encode())
		commit(t, c.store, put(aService(name)))
		if b := <-watch; b.Err != nil || page.StatusCode != http.StatusOK {
			t.Fatal(b.Err, page.Status)
		}
		end(name)
		for b := <-watch; b.Err == nil; {
			b = <-watch
		}
		if got := lastError(t, page.Body); !strings.Contains(got, name+" was revoked or has expired") {
			t.Errorf("%s: the watch over HTTP ends with %q", name, got)
		}
		if _, _, err := c.asProgram(t, token).List(t.Context()); !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestRefusedCredentials also shows that no secret reaches an error, the log or the audit log.
func TestRefusedCredentials(t *testing.T) {
	var mu sync.Mutex
	var said strings.Builder
	say := func(what any) { mu.Lock(); defer mu.Unlock(); fmt.Fprintln(&said, what) }
	c := newCluster(t, func(cfg *Config) {
		cfg.Hosts = fake.API{Registry: fake.NewRegistry()}
		cfg.Log, cfg.RecordCall = funcr.New(func(_, args string) { say(args) }, funcr.Options{}), func(c rpc.Change) { say(c) }
	})
	admin := v1.TokenSpec{Role: v1.RoleAdmin}
	good, late := c.credential(t, pki.Author{}, "good", admin), c.credential(t, pki.Author{}, "late", admin)
	orphan := c.credential(t, pki.Author{Name: "gone", Key: "key"}, "orphan", admin)
	c.changeToken(t, "late", func(t *v1.Token) { t.Spec.Expires = time.Now() })
	join, _ := pki.ParseToken(c.token)
	for _, x := range []struct {
		token pki.ProgramToken
		says  string
	}{
		{late, "has expired"},
		{orphan, "its author was removed"},
		{pki.ProgramToken{Pin: good.Pin, Name: good.Name, Secret: late.Secret}, "is mistyped"},
		{pki.ProgramToken{Pin: good.Pin, Name: join.ID, Secret: join.Secret}, "is mistyped"},
		{pki.ProgramToken{Pin: good.Pin, Name: good.Name, Secret: good.Secret + "x"}, "not a complete credential"},
	} {
		_, _, err := c.asProgram(t, x.token).List(t.Context())
		if say(err); !errors.Is(err, store.ErrForbidden) || !strings.Contains(err.Error(), x.says) {
			t.Errorf("want %q, got %v", x.says, err)
		}
		for _, path := range []string{"/v1/nodes", "/v2/"} {
			answer := c.sendBearer(t, "GET", path, x.token.Encode())
			text, _ := io.ReadAll(answer.Body)
			if say(string(text)); answer.StatusCode != http.StatusUnauthorized || !strings.Contains(string(text), x.says) {
				t.Errorf("%s: want %q, got %s %s", path, x.says, answer.Status, text)
			}
		}
	}
	short := c.credential(t, pki.Author{}, "abcdefgh", admin)
	asLogin := pki.Token{Pin: short.Pin, ID: short.Name, Secret: short.Secret}
	if _, err := c.tryLogin(t, asLogin.String(), "anna"); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("a credential logs in: %v", err)
	}
	mu.Lock()
	defer mu.Unlock()
	for _, secret := range []string{good.Secret, late.Secret, orphan.Secret, join.Secret, short.Secret} {
		if strings.Contains(said.String(), secret) {
			t.Errorf("a secret is in:\n%s", &said)
		}
	}
	if !strings.Contains(said.String(), "token/late from 127.0.0.1") {
		t.Errorf("the audit log does not name the expired credential:\n%s", &said)
	}
}

type bearerTransport struct {
	http.Transport
	token string
}

func (b *bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.Transport.RoundTrip(r)
}

func TestCredentialsWriteOverHTTPWhatTheirRoleAllows(t *testing.T) {
	c := newCluster(t, admitting)
	withCamera(t, c.fixture)
	for _, role := range v1.UserRoles {
		token := c.credential(t, pki.Author{}, string(role), v1.TokenSpec{Role: role})
		web := &bearerTransport{http.Transport{TLSClientConfig: token.TLS(), DisableKeepAlives: true}, token.Encode()}
		expectRole(t, c, site{&http.Client{Transport: web}, "https://" + c.address}, role)
	}
}

// TestCredentialInPlainGRPC has clients that offer HTTP/1.1 too, and those that make their first call without it.
func TestCredentialInPlainGRPC(t *testing.T) {
	c := newCluster(t, nil)
	token := c.credential(t, pki.Author{}, "ci", v1.TokenSpec{Role: v1.RoleViewer})
	with := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token.Encode())
	for _, protocols := range [][]string{{"h2"}, {"h2", "http/1.1"}} {
		config := token.TLS()
		config.NextProtos = protocols
		conn, err := grpc.NewClient(c.address, grpc.WithTransportCredentials(credentials.NewTLS(config)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		get := func(ctx context.Context) codes.Code {
			_, err := rpc.NewWarrenClient(conn).Get(ctx, &rpc.GetRequest{Key: rpc.ToKey(meta.Key{Kind: "Node", Name: "w1"})})
			return status.Code(err)
		}
		before, code := get(t.Context()), get(with)
		for code == codes.Unavailable { // until it has connected again
			code = get(with)
		}
		if after := get(t.Context()); before != codes.PermissionDenied || code != codes.OK || after != before {
			t.Errorf("%v: without it %s, with it %s, and without it again %s", protocols, before, code, after)
		}
	}
}
