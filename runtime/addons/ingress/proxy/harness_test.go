package proxy

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

const hangGuard = 30 * time.Second

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(hangGuard); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func await[T any](t *testing.T, what string, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(hangGuard):
		t.Fatalf("timed out waiting until %s", what)
	}
	return v
}

// pair returns a self-signed certificate with a common name, and its key.
func pair(name string) (chain, key []byte) {
	k := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour)}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, c, k.Public(), k))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(k))})
}

func newCertificate(name string, hosts ...string) certificate {
	chain, key := pair(name)
	return certificate{ID: name, Hosts: hosts, Chain: chain, Key: key}
}

// served returns the common name of the certificate that a client gets, or the error.
func served(address, name string) string {
	c, err := tls.Dial("tcp", address, &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// proxy is a server on loopback.
type proxy struct {
	*server
	plain, secure string // addresses
	certificate   certificate
}

func listenTCP() *net.TCPListener {
	return must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
}

func addressOf(l net.Listener) netip.AddrPort { return netip.MustParseAddrPort(l.Addr().String()) }

func startProxy(t *testing.T, l limits, routes ...host.Route) *proxy {
	plain, secure := listenTCP(), listenTCP()
	p := &proxy{newServer(l, slog.New(slog.DiscardHandler)), plain.Addr().String(), secure.Addr().String(), newCertificate("default", "")}
	p.set(routes...)
	p.listen(map[endpoint]*net.TCPListener{{Port: int(addressOf(plain).Port())}: plain, {Port: int(addressOf(secure).Port()), TLS: true}: secure})
	t.Cleanup(func() {
		for _, port := range p.closePorts() {
			_ = port.http.Close()
		}
	})
	return p
}

func (p *proxy) set(routes ...host.Route) {
	p.configure(&config{Routes: routes, Certificates: []certificate{p.certificate}})
}

// to returns a route for everything.
func to(backends ...netip.AddrPort) host.Route {
	return host.Route{Ingress: "shop", Service: "web", Path: "/", Backends: backends}
}

// task is a backend that speaks HTTP/1.1 and h2c.
type task struct {
	*httptest.Server
	address     netip.AddrPort
	connections atomic.Int64
}

func startTask(t *testing.T, h http.HandlerFunc) *task {
	b := &task{Server: httptest.NewUnstartedServer(h)}
	b.address, b.Config.Protocols = addressOf(b.Listener), new(http.Protocols)
	b.Config.Protocols.SetHTTP1(true)
	b.Config.Protocols.SetUnencryptedHTTP2(true)
	b.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		b.connections.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[s])
	}
	b.Start()
	t.Cleanup(b.kill)
	return b
}

func (b *task) kill() { _ = b.Config.Close() }

// says answers with a text and the body of the request.
func says(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, text+string(body))
	}
}

// client speaks one protocol to the proxy.
type client struct {
	*http.Client
	url string
}

func newClient(t *testing.T, protocol, plain, secure string) client {
	tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, Protocols: new(http.Protocols)}
	t.Cleanup(tr.CloseIdleConnections)
	tr.Protocols.SetHTTP1(strings.HasPrefix(protocol, "http"))
	tr.Protocols.SetHTTP2(protocol == "h2")
	tr.Protocols.SetUnencryptedHTTP2(protocol == "h2c")
	c := client{&http.Client{Transport: tr, Timeout: hangGuard, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, "https://" + secure}
	if protocol == "http" || protocol == "h2c" {
		c.url = "http://" + plain
	}
	return c
}

func (p *proxy) client(t *testing.T, protocol string) client {
	return newClient(t, protocol, p.plain, p.secure)
}

func eachProtocol(t *testing.T, f func(t *testing.T, protocol string)) {
	for _, protocol := range []string{"http", "https", "h2", "h2c"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			f(t, protocol)
		})
	}
}

// do returns the status and the body of the response, or the error.
func (c client) do(method, path string, body io.Reader) string {
	res, err := c.Do(must(http.NewRequestWithContext(context.Background(), method, c.url+path, body)))
	if err != nil {
		return err.Error()
	}
	return summary(res)
}

func summary(res *http.Response) string {
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(res.StatusCode, " ", string(text))
}

// rawConn sends requests as they are written, and unlike http.Client never repeats one.
type rawConn struct {
	net.Conn
	*bufio.Reader
}

func dialRaw(t *testing.T, address string) rawConn {
	c := must(net.Dial("tcp", address))
	_ = c.SetDeadline(time.Now().Add(hangGuard))
	t.Cleanup(func() { _ = c.Close() })
	return rawConn{c, bufio.NewReader(c)}
}

func (c rawConn) send(text string) (*http.Response, error) {
	if _, err := io.WriteString(c.Conn, text); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.Reader, nil)
}

func rawGet(t *testing.T, address, host, target string, headers ...string) *http.Response {
	return must(dialRaw(t, address).send("GET " + target + " HTTP/1.1\r\nHost: " + host + "\r\n" + strings.Join(append(headers, "\r\n"), "\r\n")))
}

// load sends POST requests on keep-alive connections until the test ends, and fails it if one is not answered with 200.
type load struct {
	t        *testing.T
	answered atomic.Int64
	stop     func()
}

func startLoad(t *testing.T, address string) *load {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	l := &load{t: t, stop: func() { stopped.Store(true); wg.Wait() }}
	t.Cleanup(l.stop)
	for range 4 {
		wg.Go(func() {
			for !stopped.Load() {
				if err := l.useConnection(address, &stopped); err != nil {
					t.Errorf("a request failed: %v", err)
					return
				}
			}
		})
	}
	return l
}

func (l *load) useConnection(address string, stopped *atomic.Bool) error {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	for raw := (rawConn{c, bufio.NewReader(c)}); !stopped.Load(); l.answered.Add(1) {
		_ = c.SetDeadline(time.Now().Add(hangGuard))
		res, err := raw.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi")
		if err != nil {
			return err
		}
		if got := summary(res); !strings.HasPrefix(got, "200 ") {
			return errors.New(got)
		}
		if res.Close {
			break
		}
	}
	return nil
}

// more waits for some more requests.
func (l *load) more() {
	l.t.Helper()
	n := l.answered.Load() + 40
	eventually(l.t, "more requests are answered", func() bool { return l.answered.Load() > n || l.t.Failed() })
}

func expect(t *testing.T, what, got, prefix string) {
	t.Helper()
	if !strings.HasPrefix(got, prefix) {
		t.Errorf("%s: got %q, want %q", what, got, prefix)
	}
}
