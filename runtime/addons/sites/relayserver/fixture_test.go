package relayserver

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

const hangGuard = time.Minute

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errorOf[T any](_ T, err error) error { return err }

// fixture is a relay with an administrator, and the token and the authority of the site "shop".
type fixture struct {
	*Server
	t     *testing.T
	stop  func()
	admin *relay.Client
	token relay.Token
	ca    relaytest.Authority
	front *gateway // keeps the address across restarts
}

func newFixture(t *testing.T, pingAfter time.Duration) *fixture {
	t.Parallel()
	f := &fixture{t: t, ca: relaytest.NewAuthority(), front: newGateway(t, "")}
	f.start(Config{Dir: t.TempDir(), Advertise: f.front.address, PingAfter: pingAfter})
	f.admin = must(f.login(f.adminToken()))
	f.token = must(f.admin.AddSite(t.Context(), "shop", false))
	return f
}

func (f *fixture) start(c Config) {
	s, l := must(Open(c)), must(net.Listen("tcp", "127.0.0.1:0"))
	f.Server = s
	f.front.to.Store(l.Addr().String())
	f.stop = f.background(func(ctx context.Context) { f.expect(s.Serve(ctx, l), "") })
}

func (f *fixture) restart() {
	f.stop()
	f.start(f.config)
}

func (f *fixture) background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { run(ctx) })
	stop = func() {
		cancel()
		work.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

func (f *fixture) file(name string) string { return filepath.Join(f.config.Dir, name) }

func (f *fixture) adminToken() relay.Token {
	return must(relay.ParseToken(relay.UserToken, string(must(os.ReadFile(f.file(AdminTokenFile))))))
}

func (f *fixture) login(t relay.Token) (*relay.Client, error) {
	c := must(relay.NewClient(t.Address, t.Fingerprint, relaytest.NewKey()))
	return c, errorOf(c.Login(f.t.Context(), relay.LoginRequest{Secret: t.Secret, Name: "anna"}))
}

// expect checks the reason of an error, or with "" that there is none.
func (f *fixture) expect(err error, reason relay.Reason) {
	f.t.Helper()
	if relay.ReasonOf(err) != reason || reason == "" && err != nil {
		f.t.Errorf("error = %v, want the reason %q", err, reason)
	}
}

func (f *fixture) await(what string, holds func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(hangGuard); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out waiting for %s; sites = %+v", what, f.Sites())
		}
	}
}

func (f *fixture) shop() relay.Site {
	site, _, _ := f.site("shop")
	return site
}

func (f *fixture) awaitLinks(want string) {
	f.t.Helper()
	f.await("the links "+want, func() bool {
		var names []string
		for _, l := range f.shop().Links {
			names = append(names, l.Node)
		}
		return strings.Join(names, " ") == want
	})
}

func (f *fixture) link(node string) *relay.Link {
	return relaytest.NewLink(f.token, f.ca.Issue(node, v1.RoleManager))
}

// run runs a link whose streams send one letter, and then echo.
func (f *fixture) run(l *relay.Link, letter string) (stop func()) {
	accept(f.t, l.Streams, func(c net.Conn) {
		io.WriteString(c, letter)
		io.Copy(c, c)
	})
	return f.background(l.Run)
}

// attempt returns the result of one attempt to connect.
func (f *fixture) attempt(t relay.Token, cert tls.Certificate) error {
	return f.attemptFrom("1", t, cert)
}

func (f *fixture) attemptFrom(store string, t relay.Token, cert tls.Certificate) (result error) {
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	l := relaytest.NewLink(t, cert)
	hello, _ := l.Identify()
	hello.Store = store
	l.Identify = func() (relay.Hello, tls.Certificate) { return hello, cert }
	l.OnAttempt = func(_ string, err error) {
		result = err
		cancel()
	}
	l.Run(ctx)
	return result
}

// dial opens a stream and reads its letter.
func (f *fixture) dial(c *relay.Client, node, want string) net.Conn {
	f.t.Helper()
	conn, err := c.Dial(f.t.Context(), "shop", node)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(hangGuard))
	letter := make([]byte, 1)
	if _, err := conn.Read(letter); string(letter) != want {
		f.t.Fatalf("the stream leads to %q (%v), want %s", letter, err, want)
	}
	return conn
}

func (f *fixture) expectCut(conn net.Conn) {
	f.t.Helper()
	if _, err := io.ReadAll(conn); os.IsTimeout(err) {
		f.t.Error("the connection is still open")
	}
}

func accept(t *testing.T, l net.Listener, serve func(net.Conn)) {
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				serve(c)
			}()
		}
	}()
}

// gateway forwards connections. Like a router that has lost its table, it can drop them without telling either end.
type gateway struct {
	address string
	to      atomic.Value
	losses  atomic.Int32
	dropped atomic.Int64 // bytes
}

func newGateway(t *testing.T, to string) *gateway {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	g := &gateway{address: l.Addr().String()}
	g.to.Store(to)
	accept(t, l, func(near net.Conn) {
		far, err := net.Dial("tcp", g.to.Load().(string))
		if err != nil {
			return
		}
		defer far.Close()
		born := g.losses.Load()
		go g.forward(near, far, born)
		g.forward(far, near, born)
		<-t.Context().Done()
	})
	return g
}

func (g *gateway) forward(to, from net.Conn, born int32) {
	b := make([]byte, 32<<10)
	for n, err := from.Read(b); err == nil; n, err = from.Read(b) {
		if g.losses.Load() == born {
			to.Write(b[:n])
		} else {
			g.dropped.Add(int64(n))
		}
	}
	if g.losses.Load() == born {
		to.Close()
	}
}

// behindGateway gives a link a gateway of its own.
func (f *fixture) behindGateway(l *relay.Link) *gateway {
	g := newGateway(f.t, f.front.address)
	l.Addresses = func() []string { return []string{g.address} }
	return g
}
