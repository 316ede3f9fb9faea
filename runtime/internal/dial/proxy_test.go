package dial

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/net/http/httpproxy"
)

const manager = "manager.test:7070"

// network returns a Dialer with a proxy, for which direct stands in for the way to the manager.
func network(proxy, noProxy string, direct func(context.Context) (net.Conn, error)) Dialer {
	return Dialer{config: &httpproxy.Config{HTTPSProxy: proxy, NoProxy: noProxy}, direct: func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.HasPrefix(address, "127.0.0.1:") {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		return direct(ctx)
	}}
}

func refused(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED }

func dropped(ctx context.Context) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// echo is a proxy for anna, behind which the manager repeats what it is sent.
func echo(w http.ResponseWriter, r *http.Request) {
	r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
	switch user, password, _ := r.BasicAuth(); {
	case user != "anna" || password != "s3cr/t":
		w.WriteHeader(http.StatusProxyAuthRequired)
	case r.Method != http.MethodConnect || r.RequestURI != manager:
		w.WriteHeader(http.StatusForbidden)
	default:
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n")
		_, _ = io.Copy(conn, conn)
	}
}

func TestThrough(t *testing.T) {
	plain, secure := httptest.NewServer(http.HandlerFunc(echo)), httptest.NewTLSServer(http.HandlerFunc(echo))
	defer plain.Close()
	defer secure.Close()
	for scheme, s := range map[string]*httptest.Server{"": plain, "http://": plain, "https://": secure} {
		for _, direct := range []func(context.Context) (net.Conn, error){refused, dropped} {
			d := network(scheme+"anna:s3cr%2Ft@"+s.Listener.Addr().String(), "", direct)
			d.tls = secure.Client().Transport.(*http.Transport).TLSClientConfig
			conn, err := d.Dial(t.Context(), manager)
			if err != nil {
				t.Fatalf("%q: %v", scheme, err)
			}
			got := make([]byte, 5)
			_, _ = io.WriteString(conn, "hello")
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != "hello" {
				t.Errorf("%q: read %q, %v", scheme, got, err)
			}
			conn.Close()
		}
	}
}

// TestDirectFirst: a manager that is reached directly needs no entry in NO_PROXY, whatever is wrong with the proxy.
func TestDirectFirst(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(echo))
	defer s.Close()
	for _, proxy := range []string{"", s.URL, "socks5://127.0.0.1:1", "http://%"} {
		want, _ := net.Pipe()
		got, err := network(proxy, "", func(context.Context) (net.Conn, error) { return want, nil }).Dial(t.Context(), manager)
		if got != want {
			t.Errorf("%q: %v", proxy, err)
		}
	}
}

// TestAvoiding: a way that connects but is to be avoided is taken only if the other fails.
func TestAvoiding(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(echo))
	defer s.Close()
	at := s.Listener.Addr().String()
	accepted := func(context.Context) (net.Conn, error) { c, _ := net.Pipe(); return c, nil }
	for _, c := range []struct {
		proxy       string
		direct      func(context.Context) (net.Conn, error)
		avoid, want Way
	}{
		{"anna:s3cr%2Ft@" + at, accepted, Direct, Proxied}, {at, accepted, Direct, Direct},
		{"anna:s3cr%2Ft@" + at, accepted, Proxied, Direct}, {"anna:s3cr%2Ft@" + at, refused, Proxied, Proxied},
	} {
		conn, way, err := network(c.proxy, "", c.direct).DialAvoiding(t.Context(), manager, c.avoid)
		if err != nil || way != c.want {
			t.Fatalf("%s, avoiding way %d: way %d, %v", c.proxy, c.avoid, way, err)
		}
		conn.Close()
	}
}

func TestNoProxy(t *testing.T) {
	var asked atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) }))
	defer s.Close()
	for address, noProxy := range map[string]string{manager: ".test", "192.0.2.7:7070": "example.org,192.0.2.0/24", "m:7070": "*", "localhost:7070": ""} {
		if _, err := network(s.URL, noProxy, refused).Dial(t.Context(), address); !errors.Is(err, syscall.ECONNREFUSED) || asked.Load() > 0 {
			t.Errorf("%s with NO_PROXY=%s: %v, and the proxy was asked %d times", address, noProxy, err, asked.Load())
		}
	}
}

func TestErrors(t *testing.T) {
	s, untrusted := httptest.NewServer(http.HandlerFunc(echo)), httptest.NewTLSServer(http.HandlerFunc(echo))
	defer s.Close()
	defer untrusted.Close()
	at := s.Listener.Addr().String()
	for _, c := range []struct{ proxy, address, want string }{
		{"http://anna:s3cr@" + at, manager, "proxy " + at + ": CONNECT manager.test:7070 was answered with 407 Proxy Authentication Required; check USER:PASSWORD@"},
		{"http://anna:s3cr%2Ft@" + at, "manager.test:22", "403 Forbidden; it has to allow this host and port"},
		{"https://anna:s3cr%2Ft@" + untrusted.Listener.Addr().String(), manager, "certificate signed by unknown authority"},
		{"http://anna:s3cr/t@" + at, manager, "HTTPS_PROXY is not usable"},
		{"http://anna:123/s3cr@" + at, manager, "HTTPS_PROXY is not usable"},
		{"socks5://anna:s3cr@" + at, manager, "write http://HOST:PORT or https://HOST:PORT"},
	} {
		_, err := network(c.proxy, "", refused).Dial(t.Context(), c.address)
		if !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cr") || strings.Contains(err.Error(), "anna") {
			t.Errorf("%s: %v", c.proxy, err)
		}
	}
}

func TestSilentProxy(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	}))
	defer s.Close()
	if _, err := network(s.URL, "", dropped).Dial(ctx, manager); err == nil || !strings.Contains(err.Error(), "no answer to CONNECT") {
		t.Error(err)
	}
}

func TestServerSpeaksFirst(t *testing.T) {
	const greeting = "SSH-2.0-OpenSSH_9.2\r\n"
	for _, header := range []string{"", "Via: 1.1 squid\r\n", "Content-Length: 0\r\n", "Transfer-Encoding: chunked\r\n"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n"+header+"\r\n"+greeting)
		}))
		defer s.Close()
		conn, err := network(s.URL, "", refused).Dial(t.Context(), manager)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); string(got) != greeting {
			t.Errorf("after %q: read %q, %v; want %q", header, got, err, greeting)
		}
		conn.Close()
	}
}
