package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/websocket"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// startTLSTask starts a backend that speaks only HTTPS, with a certificate that nobody trusts.
func startTLSTask(t *testing.T, l net.Listener, c *tls.Config, h http.Handler) netip.AddrPort {
	s := &httptest.Server{Listener: l, TLS: c, EnableHTTP2: true}
	s.Config = &http.Server{Handler: h, ReadHeaderTimeout: hangGuard, ErrorLog: log.New(io.Discard, "", 0)}
	s.StartTLS()
	t.Cleanup(func() { _ = s.Config.Close() })
	return addressOf(l)
}

func bothVersions() *tls.Config { return &tls.Config{NextProtos: []string{"h2", "http/1.1"}} }

func TestHTTPSBackend(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { says(r.Proto)(w, r) })
	mux.Handle("/echo", websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) }))
	r := to(startTLSTask(t, listenTCP(), bothVersions(), mux))
	r.HTTPS = true
	p := startProxy(t, defaultLimits, r)
	eachProtocol(t, func(t *testing.T, protocol string) {
		expect(t, "request", p.client(t, protocol).do("POST", "/", strings.NewReader("!")), "200 HTTP/1.1!")
	})
	c := p.client(t, "h2")
	expect(t, "gRPC", summary(must(c.Post(c.url, "application/grpc", nil))), "200 HTTP/2.0")

	ws := must(websocket.Dial("ws://"+p.plain+"/echo", "", "http://a"))
	defer ws.Close()
	var echo string
	must(0, websocket.Message.Send(ws, "ping"))
	must(0, websocket.Message.Receive(ws, &echo))
	expect(t, "WebSocket", echo, "ping")
}

func TestExamine(t *testing.T) {
	var seen atomic.Int64
	count := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { seen.Add(1) })
	plain, secure := startTask(t, count).address, startTLSTask(t, listenTCP(), bothVersions(), count)
	demanding := startTLSTask(t, listenTCP(), &tls.Config{ClientAuth: tls.RequireAnyClientCert}, count)
	picky := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
	}))
	picky.Config.DisableGeneralOptionsHandler = true
	picky.Start()
	defer picky.Close()
	for _, c := range []struct {
		name string
		key  backendKey
		want string
	}{
		{"HTTP", backendKey{AddrPort: plain}, "true "},
		{"HTTPS", backendKey{AddrPort: secure, tls: true}, "true "},
		{"400 for an unknown host", backendKey{AddrPort: addressOf(picky.Listener)}, "true "},
		{"HTTP to HTTPS", backendKey{AddrPort: secure}, "false speaks only HTTPS"},
	} {
		fits, problem := newBackend(c.key).examine()
		expect(t, c.name, fmt.Sprint(fits, " ", problem), c.want)
	}
	expect(t, "requests to applications", fmt.Sprint(seen.Load()), "0")
	_, problem := newBackend(backendKey{AddrPort: plain, tls: true}).examine()
	expect(t, "HTTPS to HTTP", problem, "does not speak TLS")
	if _, problem = newBackend(backendKey{AddrPort: demanding, tls: true}).examine(); problem == "does not speak TLS" {
		t.Errorf("a backend that wants a certificate %s", problem)
	}
}

func TestWrongProtocolIsReported(t *testing.T) {
	m, secure := newMachine(t), startTLSTask(t, listenTCP(), bothVersions(), says("ok"))
	s, stop := m.startWarren("1")
	reports := func(what string, r host.Route, want string) {
		t.Helper()
		m.apply(s, host.IngressConfig{Routes: []host.Route{r}})
		eventually(t, what, func() bool { return fmt.Sprint(s.Ingress().WrongProtocols) == want })
	}
	wrong := func(at netip.AddrPort) string { return fmt.Sprintf("map[http://web:%d:speaks only HTTPS]", at.Port()) }
	reports("it is found without a request", to(secure), wrong(secure))
	stop()
	s, _ = m.startWarren("1")
	reports("the next warren knows it", to(secure), wrong(secure))
	mended := to(secure)
	mended.HTTPS = true
	reports("it is mended", mended, "map[]")
	expect(t, "request", m.get(), "200 ok")

	late := netip.AddrPortFrom(m.plain.Addr(), 18444)
	reports("a closed port shows nothing", to(late), "map[]")
	startTLSTask(t, must(net.Listen("tcp", late.String())), bothVersions(), says("ok"))
	eventually(t, "the late task is found", func() bool { return fmt.Sprint(s.Ingress().WrongProtocols) == wrong(late) })
}

func TestProblemOfAStartingTaskIsWithdrawn(t *testing.T) {
	var hasCertificate atomic.Bool
	config := bothVersions()
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if !hasCertificate.Load() {
			return nil, io.ErrUnexpectedEOF
		}
		return nil, nil
	}
	b := newBackend(backendKey{AddrPort: startTLSTask(t, listenTCP(), config, says("ok")), tls: true})
	b.beginCheck(make(chan struct{}, 1))
	eventually(t, "the alert is reported", func() bool { return b.check.result() != "" })
	hasCertificate.Store(true)
	eventually(t, "the backend fits without a request", b.check.fits.Load)
}

func TestDemandingTLSBackends(t *testing.T) {
	// Without a certificate for the name, Go sends the alert "unrecognized name", as nginx does.
	named := func(c *tls.Config) *tls.Config {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if hello.ServerName != "a.test" {
				return &tls.Config{}, nil
			}
			return nil, nil
		}
		return c
	}
	rsaOnly := &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_GCM_SHA256}}
	for _, c := range []struct {
		host   string
		config *tls.Config
		want   string
	}{
		{"a.test", named(bothVersions()), ""},
		{"b.test", named(bothVersions()), "does not accept the TLS server name (SNI) b.test"},
		{"*.test", named(bothVersions()), "needs a TLS server name (SNI), which is sent only for a rule with an exact host"},
		{"a.test", rsaOnly, ""},
		{"a.test", &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10}, "offers neither TLS 1.2 nor 1.3"},
	} {
		c.config.NextProtos = []string{"http/1.1"}
		r := to(startTLSTask(t, listenTCP(), c.config, says("ok")))
		r.Host, r.HTTPS = c.host, true
		b := (&table{backends: map[backendKey]*backend{}}).backendsAt(r.Backends, protocolOf(r), &table{})[0]
		fits, problem := b.examine()
		expect(t, c.host, fmt.Sprint(fits, " ", problem), fmt.Sprint(c.want == "", " ", c.want))
		res, err := b.roundTrip(must(http.NewRequestWithContext(t.Context(), "GET", "https://"+b.address, nil)), false)
		if (err == nil) != fits {
			t.Errorf("%s: the check says %v, and a request %v", c.host, fits, err)
		}
		if err == nil {
			expect(t, "request", summary(res), "200 ok")
		}
		b.remove()
	}
}

func TestServerNameFollowsTheHostHeader(t *testing.T) {
	for _, c := range []struct{ rule, header, want string }{
		{"a.test", "App.internal", "app.internal"},
		{"a.test", "app.internal:8443", "app.internal"},
		{"*.test", "app.internal", "app.internal"},
		{"a.test", "10.0.0.1:8443", ""},
		{"a.test", "[::1]", ""},
	} {
		rule := v1.IngressRule{RequestHeaders: &v1.IngressHeaders{Set: map[string]string{"host": c.header}}}
		r := host.Route{Host: c.rule, HTTPS: true, Steps: &host.RouteSteps{Rule: rule}}
		expect(t, c.rule+" as "+c.header, protocolOf(r).serverName, c.want)
	}
}
