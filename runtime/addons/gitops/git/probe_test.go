package git

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/dial"
)

func TestProbeTellsAGitServerFromAProxy(t *testing.T) {
	for _, c := range []struct {
		status      int
		contentType string
		isReached   bool
	}{
		{http.StatusOK, "application/x-git-upload-pack-advertisement", true},
		{http.StatusUnauthorized, "text/plain", false},
		{http.StatusOK, "text/html", false},
		{http.StatusNotFound, "text/html", false},
		{http.StatusProxyAuthRequired, "text/html", false},
		{http.StatusBadGateway, "text/html", false},
	} {
		gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", c.contentType)
			w.WriteHeader(c.status)
		}))
		err := Probe(t.Context(), Source{URL: "http://git.test/shops.git"}, dial.ProxyConfig{HTTPProxy: gate.URL})
		gate.Close()
		if (err == nil) != c.isReached {
			t.Errorf("Probe with the answer %+v = %v", c, err)
		}
	}
}

func TestProxyThatAnswersLikeAPrivateRepository(t *testing.T) {
	gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, token, _ := r.BasicAuth(); token != "secret" || r.Header.Get("Proxy-Authorization") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/x-git-upload-pack-advertisement")
	}))
	defer gate.Close()
	source := Source{URL: "http://git.test/shops.git"}
	source.SetLogin(v1.Values{"token": []byte("secret\n")})
	for login, isReached := range map[string]bool{"shop:right@": true, "": false} {
		err := Probe(t.Context(), source, dial.ProxyConfig{HTTPProxy: "http://" + login + gate.Listener.Addr().String()})
		if (err == nil) != isReached {
			t.Errorf("Probe with the proxy login %q = %v", login, err)
		}
	}

	fetch, err := newHTTP(t.Context(), source, v1.GitURL{}, &memory{})
	if err != nil {
		t.Fatal(err)
	}
	defer fetch.close()
	fetch.client.Transport.(*http.Transport).Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(gate.URL) }
	if err := source.explain(fetch.greet(nil)); err == nil || !strings.Contains(err.Error(), "or the proxy") {
		t.Errorf("error of a fetch = %v, want it to name the proxy", err)
	}
}
