package git

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// Another port is another server, and a user in the new address does not earn it the password.
func TestLoginStaysWithItsServer(t *testing.T) {
	repo := gittest.Serve(t, nil)
	repo.Commit(manifest(0))
	var private atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "token" {
			t.Errorf("%s %s has the password", r.Method, r.Host)
		}
		if private.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		repo.Backend.ServeHTTP(w, r)
	}))
	t.Cleanup(other.Close)
	port := strings.TrimPrefix(other.URL, "http://127.0.0.1")
	for _, to := range []string{"127.0.0.1" + port, "org@localhost" + port} {
		first := httptest.NewServer(http.RedirectHandler("http://"+to+"/work/.git/info/refs?service=git-upload-pack", http.StatusFound))
		t.Cleanup(first.Close)
		for _, password := range []string{"token", ""} {
			s := newSite(t, nil)
			s.from = Source{URL: first.URL + "/old", Password: password}
			private.Store(false)
			s.expect(manifest(0))
			private.Store(true)
			_, err := s.cache.Fetch(t.Context(), s.from)
			if want := port + "/work/.git, which requires a login"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", to, err)
			}
		}
	}
}

func TestSameServer(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"https://git.invalid/a", "https://GIT.invalid:443/b"}:      true,
		{"http://git.invalid/a", "https://git.invalid/a"}:           true,
		{"https://git.invalid/a", "https://git.invalid:8443/a"}:     false,
		{"https://git.invalid/a", "https://pages.git.invalid/a"}:    false,
		{"http://git.invalid:8080/a", "https://git.invalid:8443/a"}: false,
	} {
		from, _ := url.Parse(pair[0])
		to, _ := url.Parse(pair[1])
		if isSameServer(from, to) != want {
			t.Errorf("%s: want %t", pair, want)
		}
	}
}
