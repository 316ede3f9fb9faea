package registry

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/runtime/internal/dial"
)

// waysToSend are the answers by which a registry names another server.
var waysToSend = map[string]func(base string) http.HandlerFunc{
	"redirect": func(base string) http.HandlerFunc { return redirectTo(base, http.StatusTemporaryRedirect) },
	"token server": func(base string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("WWW-Authenticate", `Bearer realm="`+base+`/admin"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	},
}

// bystander returns the URL of a server at another loopback address, and the count of its requests.
func bystander(t *testing.T) (string, *atomic.Int32) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	requests := new(atomic.Int32)
	server := httptest.NewUnstartedServer(spy(t, requests))
	_ = server.Listener.Close()
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
	return server.URL, requests
}

// A proxy on loopback plays a server on the internet.
func TestRegistryElsewhereCannotNameTheLoopback(t *testing.T) {
	defer dial.SetProxy(dial.CurrentProxy())
	for name, send := range waysToSend {
		base, requests := bystander(t)
		dial.SetProxy(dial.ProxyConfig{HTTPProxy: "http://" + listen(t, send(base))})
		s := newSource(t, Config{Mirrors: []Mirror{{Registry: "127.0.0.1:1", URL: url.URL{Scheme: "http", Host: "r.example"}}}})
		_, err := s.Resolve(t.Context(), "127.0.0.1:1/app:1", TaskCredentials{})
		if requests.Load() > 0 || err == nil || !strings.Contains(err.Error(), "r.example may not send this machine to 127.0.0.2") {
			t.Errorf("%s: requests = %d, error = %v", name, requests.Load(), err)
		}
	}
}

func TestOnlyAMirrorMayNameAClosedRange(t *testing.T) {
	for name, send := range waysToSend {
		for _, c := range []struct {
			closed             string
			isMirror, isCalled bool
		}{{"10.0.0.0/8", false, true}, {"127.0.0.0/8", false, false}, {"127.0.0.0/8", true, true}} {
			base, requests := bystander(t)
			at := listen(t, send(base))
			config := Config{Link: NewLink(0, Window{}, nil)}
			config.Link.SetClosedRanges([]netip.Prefix{netip.MustParsePrefix(c.closed)})
			if c.isMirror {
				config.Mirrors = []Mirror{{Registry: at, URL: url.URL{Scheme: "http", Host: at}}}
			}
			_, err := newSource(t, config).Resolve(t.Context(), at+"/app:1", TaskCredentials{})
			isRefused := err != nil && strings.Contains(err.Error(), "closed range")
			if isCalled := requests.Load() > 0; isCalled != c.isCalled || !isCalled && !isRefused {
				t.Errorf("%s, %+v: requests = %d, error = %v", name, c, requests.Load(), err)
			}
		}
	}
}
