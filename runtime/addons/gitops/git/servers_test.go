package git

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// Azure DevOps has the organization in its addresses, sends strangers to a page, knows no version 2, and insists on multi_ack.
func TestAzureDevOps(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(map[string]string{"video.bin": gittest.Noise(1, 2*commitBudget)})
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		rest, found := strings.CutPrefix(r.URL.EscapedPath(), "/org/My%20Shops/_git/shops")
		switch _, token, _ := r.BasicAuth(); {
		case r.URL.Path == "/_signin":
			w.WriteHeader(http.StatusNonAuthoritativeInfo)
		case token != "token":
			http.Redirect(w, r, "/_signin", http.StatusFound)
		case !found:
			w.WriteHeader(http.StatusNotFound)
		case r.Method == http.MethodPost && !bytes.Contains(body, []byte(" multi_ack")):
			http.Error(w, "TF401041", http.StatusBadRequest)
		default:
			r.URL.Path, r.Body = "/work/.git"+rest, io.NopCloser(bytes.NewReader(body))
			oldProtocol(repo.Backend).ServeHTTP(w, r)
		}
	}))
	s.from.URL, s.from.Password = "https://org@"+s.link.Addr().String()+"/org/My%20Shops/_git/shops", "token"
	repo.Commit(manifest(0))
	s.expect(manifest(0))
	repo.Commit(manifest(1))
	s.within(commitBudget, "one line", manifest(1))
	s.from.Password = "old"
	if _, err := s.cache.Fetch(t.Context(), s.from); err == nil || !strings.Contains(err.Error(), "refuses the login") {
		t.Error(err)
	}
}

// Bitbucket takes the token of a repository only from the user x-token-auth, whoever is in the address.
func TestBitbucket(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	var refused atomic.Int64
	server := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user+":"+password != "x-token-auth:token" && user+":"+password != "anna:hers" {
			refused.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		repo.Backend.ServeHTTP(w, r)
	})
	for _, c := range []struct {
		inURL, user, password string
		refused               int64
	}{{"", "", "token", 1}, {"anna@", "", "token", 1}, {"x-token-auth@", "", "token", 0}, {"anna@", "", "hers", 0}, {"org@", "anna", "hers", 0}} {
		s := newSite(t, server)
		s.from.URL, s.from.Username, s.from.Password = strings.Replace(s.from.URL, "://", "://"+c.inURL, 1), c.user, c.password
		s.expect(manifest(0))
		s.expect(manifest(0))
		if got := refused.Swap(0); got != c.refused {
			t.Errorf("%+v: %d logins were refused", c, got)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	var asked atomic.Int64
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) == 2 {
			w.Header().Set("Retry-After", "1800")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		repo.Backend.ServeHTTP(w, r)
	}))
	for range 3 {
		_, err := s.cache.Fetch(t.Context(), s.from)
		if busy, ok := errors.AsType[*BusyError](err); !ok || busy.Wait != 30*time.Minute || asked.Load() != 2 {
			t.Fatalf("%v after %d requests", err, asked.Load())
		}
	}
	s.cache.memory.busy.Until = time.Now()
	s.expect(manifest(0))
}

// A repository that has moved is followed, and only its own host gets the login.
func TestRedirect(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	var logins, requests atomic.Int64
	var host atomic.Value
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.RequestURI(), "/old"); ok {
			http.Redirect(w, r, "http://"+host.Load().(string)+"/work/.git"+rest, http.StatusMovedPermanently)
			return
		}
		if requests.Add(1); r.Header.Get("Authorization") != "" {
			logins.Add(1)
		}
		repo.Backend.ServeHTTP(w, r)
	}))
	t.Cleanup(web.Close)
	own := web.Listener.Addr().String()
	for to, want := range map[string]int64{own: 3, strings.Replace(own, "127.0.0.1", "localhost", 1): 0} {
		host.Store(to)
		s := newSite(t, nil)
		s.from = Source{URL: web.URL + "/old/", Password: "token"}
		if s.expect(manifest(0)); requests.Swap(0) != 3 || logins.Swap(0) != want {
			t.Errorf("%s did not get the login with %d of 3 requests", to, want)
		}
	}
	s := newSite(t, http.RedirectHandler(web.URL+"/work/.git/info/refs", http.StatusFound))
	if _, err := s.cache.Fetch(t.Context(), s.from); err == nil || !strings.Contains(err.Error(), "without TLS") {
		t.Error(err)
	}
}

func TestCaptivePortal(t *testing.T) {
	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>Welcome") }))
	if _, err := s.cache.Fetch(t.Context(), s.from); !errors.Is(err, errNotGit) {
		t.Error(err)
	}
}
