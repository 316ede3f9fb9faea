package issuers_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/addons/ingress/issuers"
	"warren.io/warren/runtime/addons/ingress/issuers/pebbletest"
)

var keys = issuers.Keys{Open: func(context.Context) error { return nil }}

func newIssuer(t *testing.T, of v1.IssuerType) *v1.IssuerSpec {
	t.Helper()
	spec, err := keys.NewIssuer(t.Context(), of, "")
	if err != nil {
		t.Fatal(err)
	}
	return &spec
}

// verify checks a certificate as a client does that trusts root.
func verify(chain, key, root []byte, host string, at time.Time) error {
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return err
	}
	o := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: at}
	o.Roots.AppendCertsFromPEM(root)
	o.Intermediates.AppendCertsFromPEM(chain)
	_, err = pair.Leaf.Verify(o)
	return err
}

func TestInternalAuthority(t *testing.T) {
	ca, other := newIssuer(t, v1.IssuerInternal), newIssuer(t, v1.IssuerInternal)
	for host, asked := range map[string]string{"shop.lan": "shop.lan", "*.shop.lan": "till.shop.lan", "192.0.2.10": "192.0.2.10", "2001:db8::1": "2001:db8::1"} {
		for _, at := range []time.Time{time.Unix(3600, 0), time.Now(), time.Now().AddDate(50, 0, 0)} {
			chain, key, err := keys.Sign(ca, host, at.Add(-time.Hour), at.Add(time.Hour))
			if err = errors.Join(err, verify(chain, key, []byte(ca.Certificate), asked, at)); err != nil {
				t.Errorf("%s in %d: %v", host, at.Year(), err)
			}
			if verify(chain, key, []byte(other.Certificate), asked, at) == nil || verify(chain, key, []byte(ca.Certificate), "other.lan", at) == nil {
				t.Errorf("%s is accepted for another authority or host", host)
			}
		}
	}
}

// pebble returns a server, and an account whose challenges are answered for shop.test and www.shop.test as nodes answer them.
func pebble(t *testing.T, bindings map[string]string) (*pebbletest.Server, certificates.Account) {
	t.Helper()
	issuer, local := newIssuer(t, v1.IssuerACME), netip.MustParseAddr("127.0.0.1")
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Host, "other.") {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, path.Base(r.URL.Path), ".", issuer.Thumbprint)
	}))
	t.Cleanup(node.Close)
	s := pebbletest.Start(t, pebbletest.Config{Machine: pebbletest.Loopback{}, Address: local, Bindings: bindings,
		Hosts: map[string]netip.Addr{"shop.test": local, "www.shop.test": local, "other.test": local}, HTTPPort: node.Listener.Addr().(*net.TCPAddr).Port})
	return s, certificates.Account{Directory: s.Directory, Key: issuer.Key.Plain, CA: s.CA, Email: "ops@shop.test"}
}

func wantRefusal(t *testing.T, err error, part string) *certificates.Refusal {
	t.Helper()
	r, ok := errors.AsType[*certificates.Refusal](err)
	if !ok || !strings.Contains(r.Message, part) {
		t.Fatalf("want a refusal with %q, got %T: %v", part, err, err)
	}
	return r
}

func TestOrderIsCompletedByAnotherLeader(t *testing.T) {
	t.Parallel()
	s, account := pebble(t, nil)
	var first issuers.ACME
	var all sync.WaitGroup
	for _, host := range []string{"shop.test", "www.shop.test"} {
		all.Go(func() {
			order, err := first.Order(t.Context(), account, host)
			if err != nil {
				t.Error(err)
				return
			}
			moved := account
			moved.Email = "office@shop.test"
			for range 2 { // the second leader finds it complete
				chain, err := new(issuers.ACME).Complete(t.Context(), moved, host, order)
				if err = errors.Join(err, verify(chain, order.Key, s.Root, host, time.Now())); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if a, o, c := s.Count(pebbletest.NewAccount), s.Count(pebbletest.NewOrder), s.Count(pebbletest.NewCertificate); a != 1 || o != 2 || c != 2 {
		t.Errorf("%d accounts, %d orders, %d certificates", a, o, c)
	}
}

func TestFailedValidationSaysWhy(t *testing.T) {
	t.Parallel()
	s, account := pebble(t, nil)
	var x issuers.ACME
	order, err := x.Order(t.Context(), account, "other.test")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // also to the next leader
		_, err = x.Complete(t.Context(), account, "other.test", order)
		wantRefusal(t, err, "404")
	}
	order.URL = strings.TrimSuffix(s.Directory, "dir") + "my-order/forgotten"
	for range 10 { // the first 404s are no verdict
		_, err = x.Complete(t.Context(), account, "other.test", order)
	}
	wantRefusal(t, err, "refused")

	account.CA = nil
	if _, err = x.Order(t.Context(), account, "shop.test"); err == nil || !strings.Contains(err.Error(), "unknown authority; put its certificate into the key ca") {
		t.Errorf("without the authority of the server: %v", err)
	}
}

func TestExternalAccountBinding(t *testing.T) {
	t.Parallel()
	key := []byte(strings.Repeat("k", 32))
	_, account := pebble(t, map[string]string{"shop": base64.RawURLEncoding.EncodeToString(key)})
	var x issuers.ACME
	_, err := x.Order(t.Context(), account, "shop.test")
	wantRefusal(t, err, "eab-kid")
	account.BindingID, account.BindingKey = "shop", []byte(strings.Repeat("x", 32))
	_, err = x.Order(t.Context(), account, "shop.test")
	wantRefusal(t, err, "refused")
	account.BindingKey = key
	for _, account.Email = range []string{"ops@shop.test", "office@shop.test"} { // the second updates the account
		if _, err = x.Order(t.Context(), account, "shop.test"); err != nil {
			t.Error(err)
		}
	}
}

func TestAnswersOfServers(t *testing.T) {
	t.Parallel()
	const limit = `{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many\ncertificates"}`
	for _, c := range []struct {
		code             int
		retryAfter, body string
		want             string
		refusal          *certificates.Refusal
	}{
		{429, "86400", limit, "rateLimited: too many certificates", &certificates.Refusal{Busy: true, RetryAfter: 24 * time.Hour}},
		{429, "Thu, 01 Jan 2026 03:00:00 GMT", limit, "asked to retry later", &certificates.Refusal{Busy: true, RetryAfter: 3 * time.Hour}},
		{429, "999999999", "", "429", &certificates.Refusal{Busy: true, RetryAfter: 7 * 24 * time.Hour}},
		{503, "60", "", "503", &certificates.Refusal{Busy: true, RetryAfter: time.Minute}},
		{404, "", "<html>", "refused the request: 404 Not Found", &certificates.Refusal{}},
		{502, "", "<html>", "failed: 502 Bad Gateway", nil},
		{200, "", "<html>", "no valid answer", nil},
		{200, "", `{"newOrder":"http://127.0.0.1:1/o","newNonce":"http://127.0.0.1:1/n"}`, "not an HTTPS URL", nil},
	} {
		var requests atomic.Int32
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Date", "Thu, 01 Jan 2026 00:00:00 GMT")
			w.Header().Set("Retry-After", c.retryAfter)
			w.WriteHeader(c.code)
			fmt.Fprint(w, c.body)
		}))
		account := certificates.Account{Directory: s.URL, Key: newIssuer(t, v1.IssuerACME).Key.Plain,
			CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})}
		_, err := new(issuers.ACME).Order(t.Context(), account, "shop.test")
		s.Close()
		got, refused := errors.AsType[*certificates.Refusal](err)
		if err == nil || !strings.Contains(err.Error(), c.want) || refused != (c.refusal != nil) || requests.Load() != 1 ||
			refused && (got.Busy != c.refusal.Busy || got.RetryAfter != c.refusal.RetryAfter) {
			t.Errorf("%d %q: %#v after %d requests", c.code, c.retryAfter, err, requests.Load())
		}
	}
}

func TestProxyIsUsed(t *testing.T) {
	asked := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.Host
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	for name, value := range map[string]string{"HTTPS_PROXY": proxy.URL, "https_proxy": proxy.URL, "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	account := certificates.Account{Directory: "https://acme.invalid/dir", Key: newIssuer(t, v1.IssuerACME).Key.Plain}
	_, err := new(issuers.ACME).Order(t.Context(), account, "shop.test")
	if len(asked) == 0 || <-asked != "CONNECT acme.invalid:443" || err == nil || errors.As(err, new(*certificates.Refusal)) {
		t.Errorf("the proxy was not asked, or: %v", err)
	}
}
