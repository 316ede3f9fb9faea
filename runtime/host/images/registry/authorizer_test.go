package registry

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func serveManifest(w http.ResponseWriter, _ *http.Request) {
	const body = "{}"
	w.Header().Set("Content-Type", ocispec.MediaTypeImageManifest)
	w.Header().Set("Docker-Content-Digest", digest.FromString(body).String())
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	_, _ = io.WriteString(w, body)
}

// behindLogin asks for the user that is named like the first part of the repository.
func behindLogin(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if user, _, _ := r.BasicAuth(); user == "" || !strings.HasPrefix(r.URL.Path, "/v2/"+user+"/") {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next(w, r)
	}
}

func redirectTo(base string, code int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, base+r.URL.Path, code) }
}

// listen returns the HOST:PORT of a server.
func listen(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// credentials takes pairs of a key and a user.
func credentials(t *testing.T, pairs ...string) TaskCredentials {
	t.Helper()
	var entries []string
	for i := 0; i < len(pairs); i += 2 {
		entries = append(entries, fmt.Sprintf(`%q: {"username": %q, "password": "s3cret"}`, pairs[i], pairs[i+1]))
	}
	own, err := ReadTaskCredentials(values(keyFile, `{"auths": {`+strings.Join(entries, ",")+`}}`))
	if err != nil {
		t.Fatal(err)
	}
	return own
}

func TestLoginIsChosenByRepository(t *testing.T) {
	at := listen(t, behindLogin(serveManifest))
	resolver := newSource(t, Config{}).ResolverWith(credentials(t, at+"/ann", "ann", at+"/bob", "bob", at, "eve"))
	for _, user := range []string{"ann", "bob", "eve", "ann"} {
		if _, _, err := resolver.Resolve(t.Context(), at+"/"+user+"/blobs/app:1"); err != nil {
			t.Errorf("%s: %v", user, err)
		}
	}
}

// spy is a server that must not get a login.
func spy(t *testing.T, requests *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		if header := r.Header.Get("Authorization"); header != "" || strings.Contains(string(body), "s3cret") {
			t.Errorf("%s %s has got a login: %q %q", r.Method, r.URL, header, body)
		}
		serveManifest(w, r)
	}
}

func TestRedirectToAnotherPortGetsNoLogin(t *testing.T) {
	var requests atomic.Int32
	at := listen(t, behindLogin(redirectTo("http://"+listen(t, spy(t, &requests)), http.StatusTemporaryRedirect)))
	resolver := newSource(t, Config{}).ResolverWith(credentials(t, at, "ann"))
	name, target, err := resolver.Resolve(t.Context(), at+"/ann/app:1")
	if err != nil {
		t.Fatal(err)
	}
	from, err := resolver.Fetcher(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	target.MediaType = ocispec.MediaTypeImageLayer
	blob, err := from.Fetch(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.ReadAll(blob)
	if err := errors.Join(err, blob.Close()); err != nil || requests.Load() != 2 {
		t.Errorf("requests at the other port = %d, %v, want the manifest and the blob", requests.Load(), err)
	}
}

func TestRedirectKeepsOrChangesTheLogin(t *testing.T) {
	other := listen(t, behindLogin(serveManifest))
	at := listen(t, behindLogin(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "" {
			http.Redirect(w, r, r.URL.Path+"?again", http.StatusFound)
			return
		}
		http.Redirect(w, r, "http://"+other+"/v2/bob/app/manifests/1", http.StatusFound)
	}))
	if _, err := newSource(t, Config{}).Resolve(t.Context(), at+"/ann/app:1", credentials(t, at, "ann", other, "bob")); err != nil {
		t.Error(err)
	}
}

// The default ports cannot be served in a test.
func TestRedirectsOfARegistryOnTheDefaultPort(t *testing.T) {
	a := newSource(t, Config{}).newAuthorizer(&http.Client{}, credentials(t, "r.example", "ann"))
	first := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://r.example/v2/ann/app/manifests/1", nil)
	challenge := func(r *http.Request) error {
		header := http.Header{"Www-Authenticate": {`Basic realm="test"`}}
		return a.AddResponses(t.Context(), []*http.Response{{StatusCode: http.StatusUnauthorized, Header: header, Request: r}})
	}
	if err := errors.Join(challenge(first), a.Authorize(t.Context(), first)); err != nil {
		t.Fatal(err)
	}
	for to, getsLogin := range map[string]bool{
		"https://r.example/x": true, "https://r.example:443/x": true,
		"https://r.example:8443/x": false, "https://cdn.r.example/x": false,
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, to, nil)
		r.Header, r.Response = first.Header.Clone(), &http.Response{Request: first}
		if err := a.Authorize(t.Context(), r); err != nil || getsLogin != (r.Header.Get("Authorization") != "") {
			t.Errorf("%s: header = %q, %v, want one = %v", to, r.Header.Get("Authorization"), err, getsLogin)
		}
	}
}

func TestRedirectToHTTPIsRefused(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewTLSServer(behindLogin(redirectTo("http://"+listen(t, spy(t, &requests)), http.StatusFound)))
	defer server.Close()
	at := server.Listener.Addr().String()
	s := newSource(t, Config{
		Mirrors:     []Mirror{{Registry: at, URL: url.URL{Scheme: "https", Host: at}}},
		Authorities: []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))},
	})
	if _, err := s.Resolve(t.Context(), at+"/ann/app:1", credentials(t, at, "ann")); err == nil || requests.Load() > 0 {
		t.Errorf("requests in plain HTTP = %d, %v, want none, and an error", requests.Load(), err)
	}
}

func TestRedirectOfATokenServerGetsNoLogin(t *testing.T) {
	for _, method := range []string{http.MethodPost, http.MethodGet} {
		var requests atomic.Int32
		elsewhere := redirectTo("http://"+listen(t, spy(t, &requests)), http.StatusTemporaryRedirect)
		tokens := listen(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != method {
				http.NotFound(w, r)
				return
			}
			elsewhere(w, r)
		})
		at := listen(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+tokens+`/token"`)
			w.WriteHeader(http.StatusUnauthorized)
		})
		_, err := newSource(t, Config{}).Resolve(t.Context(), at+"/ann/app:1", credentials(t, at, "ann"))
		if isFollowed := requests.Load() > 0; err == nil || isFollowed != (method == http.MethodGet) {
			t.Errorf("%s: requests at the other port = %d, error = %v", method, requests.Load(), err)
		}
	}
}

func delivered(registry string, pairs ...string) []Login {
	return []Login{{Registry: registry, Secret: "shop", Open: func() (map[string][]byte, error) { return values(pairs...), nil }}}
}

func TestLoginOfTheCluster(t *testing.T) {
	at := listen(t, behindLogin(serveManifest))
	other := listen(t, behindLogin(serveManifest))
	file := fmt.Sprintf(`{"auths": {%q: {"auth": "YW5uOnM="}, %q: {"auth": "YW5uOnM="}}}`, at, other)
	for _, secret := range [][]string{{keyUser, "ann\n", keyPassword, "s3cret"}, {keyFile, file}} {
		s := newSource(t, Config{Logins: delivered(at, secret...)})
		if _, err := s.Resolve(t.Context(), at+"/ann/app:1", TaskCredentials{}); err != nil {
			t.Error(err)
		}
		if _, err := s.Resolve(t.Context(), at+"/bob/app:1", credentials(t, at, "bob")); err != nil {
			t.Errorf("the login of the task does not come first: %v", err)
		}
		if _, err := s.Resolve(t.Context(), other+"/ann/app:1", TaskCredentials{}); !errors.Is(err, docker.ErrInvalidAuthorization) {
			t.Errorf("another registry: error = %v, want no login", err)
		}
	}
	s := newSource(t, Config{Logins: delivered(at, keyFile, `{"credsStore": "desktop"}`)})
	if _, err := s.Resolve(t.Context(), at+"/ann/app:1", TaskCredentials{}); err == nil || !strings.Contains(err.Error(), "secret shop gives no login") {
		t.Errorf("error = %v, want one that names the secret", err)
	}
}

func TestLoginOfTheClusterIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSource(t, Config{Logins: []Login{{Registry: "docker.io", Secret: "shop"}}})
		a := s.newAuthorizer(&http.Client{}, TaskCredentials{})
		if user, _, err := a.login("registry-1.docker.io/library/nginx"); user != "" || err != nil {
			t.Errorf("user = %q, %v, want to go on without one", user, err)
		}
		if err := a.explain(io.EOF); !strings.Contains(err.Error(), "secret shop with the login for docker.io has not reached") {
			t.Errorf("error = %v, want one that names the secret", err)
		}
		time.AfterFunc(time.Second, func() { s.Configure(Config{Logins: delivered("docker.io", keyUser, "ann", keyPassword, "s")}) })
		if user, _, err := a.login("registry-1.docker.io/library/nginx"); user != "ann" || err != nil {
			t.Errorf("user = %q, %v, want ann", user, err)
		}
	})
}
