package server

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// password returns the password of a user's keys.
func password(t *testing.T, keys *tls.Config) string {
	t.Helper()
	text, err := pki.NewPassword(&keys.Certificates[0])
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// pushes sends a request as docker does, and returns the status and the answer.
func (c *cluster) pushes(t *testing.T, method, path, user, password string) (int, string) {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}, Timeout: soon}
	r, err := http.NewRequestWithContext(t.Context(), method, "https://"+c.address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	got, err := web.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	text, _ := io.ReadAll(got.Body)
	if asks := got.Header.Get("WWW-Authenticate") != ""; asks != (got.StatusCode == http.StatusUnauthorized) {
		t.Errorf("%s %s: %d with %v", method, path, got.StatusCode, got.Header)
	}
	return got.StatusCode, string(text)
}

// TestPasswords: a password opens the registry and nothing else, for as long as its user has the role, and never reaches the log.
func TestPasswords(t *testing.T) {
	var mu sync.Mutex
	var logged strings.Builder
	c := newCluster(t, func(cfg *Config) {
		cfg.Hosts = fake.API{Registry: fake.NewRegistry()}
		cfg.Log = logr.New(funcr.New(func(_, args string) { mu.Lock(); defer mu.Unlock(); fmt.Fprintln(&logged, args) }, funcr.Options{}).GetSink())
	})
	viewer, operator := c.login(t, v1.RoleViewer, "anna"), c.login(t, v1.RoleOperator, "otto")
	seen, pushed := password(t, viewer.keys.TLS()), password(t, operator.keys.TLS())
	const upload = "/v2/shop/web/blobs/uploads/"
	for _, x := range []struct {
		method, path, user, password string
		want                         int
		says                         string
	}{
		{"GET", "/v2/", "", "", 401, "warrenctl login --docker"},
		{"GET", "/v2/", "anna", seen, 200, ""},
		{"GET", "/v2/_catalog", "anna", seen, 200, ""},
		{"POST", upload, "anna", seen, 403, "requires the role operator, but anna has the role viewer"},
		{"POST", upload, "otto", pushed, 202, ""},
		{"POST", upload, "otto", seen, 401, "not belong to"},
		{"POST", upload, "otto", "secret-" + pushed, 401, "wrong password"},
		{"POST", upload, "otto", pushed[:len(pushed)-9] + "AAAAAAAAA", 401, "wrong password"},
		{"POST", upload, "otto", "", 401, "warrenctl login --docker"},
		{"GET", "/v1/services", "otto", pushed, 401, "needs a certificate"},
		{"GET", "/v20", "otto", pushed, 401, "needs a certificate"},
	} {
		if code, text := c.pushes(t, x.method, x.path, x.user, x.password); code != x.want || !strings.Contains(text, x.says) {
			t.Errorf("%s %s as %s: %d %s; want %d %s", x.method, x.path, x.user, code, text, x.want, x.says)
		}
	}
	commit(t, c.store, store.Op{Verb: store.Delete, Key: meta.Key{Kind: "User", Name: "otto"}, Guard: store.Any})
	eventually(t, "the password of a removed user is refused", func() bool {
		code, text := c.pushes(t, "POST", upload, "otto", pushed)
		return code == http.StatusUnauthorized && strings.Contains(text, "no longer a user")
	})
	mu.Lock()
	defer mu.Unlock()
	if log := logged.String(); strings.Contains(log, pushed[:40]) || strings.Contains(log, seen[:40]) || !strings.Contains(log, "wrong password") {
		t.Errorf("log:\n%s", log)
	}
}

// TestImageThatNeedNotBePushed: docker pushes no manifest that it finds under the tag. The image gets the name with which it was pushed all the same.
func TestImageThatNeedNotBePushed(t *testing.T) {
	images := fake.NewRegistry()
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: images} })
	const manifest, digest = `{"config": {}}`, "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	name := c.address + "/shop/web:1"
	images.Blobs[digest], images.Tags["shop/web:1"], images.Tags[name] = []byte(manifest), digest, "an older one"
	for _, x := range []struct {
		role   v1.Role
		method string
		named  bool
	}{{v1.RoleViewer, "HEAD", false}, {v1.RoleOperator, "GET", false}, {v1.RoleOperator, "HEAD", true}} {
		user := string(x.role) + strings.ToLower(x.method)
		if code, text := c.pushes(t, x.method, "/v2/shop/web/manifests/1", user, password(t, c.login(t, x.role, user).keys.TLS())); code != http.StatusOK {
			t.Errorf("%s %s: %d %s", x.role, x.method, code, text)
		}
		if is := images.Tags[name] != "an older one"; is != x.named {
			t.Errorf("after a %s by a %s the name is that of the new image: %t", x.method, x.role, is)
		}
	}
}

// TestUnknownUsers: while a manager cannot look up users, it does not call their passwords wrong.
func TestUnknownUsers(t *testing.T) {
	for _, x := range []struct {
		err          error
		status, want int
	}{
		{errNoPassword, 401, 401}, {store.ErrForbidden, 401, 401}, {store.ErrForbidden, 403, 403}, {store.ErrUnavailable, 401, 503}, {store.ErrUnavailable, 403, 503},
	} {
		w := httptest.NewRecorder()
		refuse(w, fmt.Errorf("look up user anna: %w", x.err), x.status, "DENIED")
		if asks := w.Header().Get("WWW-Authenticate") != ""; w.Code != x.want || asks != (x.want == 401) {
			t.Errorf("%v: %d %v", x.err, w.Code, w.Header())
		}
	}
}

// TestPasswordOfAnotherCluster: the key must have a certificate of this cluster's authority.
func TestPasswordOfAnotherCluster(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: fake.NewRegistry()} })
	other := newCluster(t, nil).login(t, v1.RoleAdmin, "anna")
	c.login(t, v1.RoleAdmin, "anna")
	if code, text := c.pushes(t, "GET", "/v2/", "anna", password(t, other.keys.TLS())); code != http.StatusUnauthorized {
		t.Errorf("%d %s", code, text)
	}
	admin, err := pki.ClientConfig(c.dir)
	if err != nil {
		t.Fatal(err)
	}
	if code, text := c.pushes(t, "POST", "/v2/a/blobs/uploads/", "admin", password(t, admin)); code != http.StatusAccepted {
		t.Errorf("the first key: %d %s", code, text)
	}
}
