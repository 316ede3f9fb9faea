package readiness

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestHeadersAndTLS(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.example.org" || r.Header.Get("Cookie") != "a=b" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer s.Close()
	at := netip.MustParseAddrPort(s.Listener.Addr().String())
	for want, headers := range map[string]*v1.HTTPHeaders{"": {"host": "shop.example.org", "Cookie": "a=b"}, "403 Forbidden": nil} {
		check := v1.Readiness{HTTP: &v1.HTTPCheck{Path: "/", Port: int(at.Port()), TLS: true, Headers: headers}}
		if got := get(t.Context(), check, at.Addr()); got != want {
			t.Errorf("with %v: %q, want %q", headers, got, want)
		}
	}
}
