package relayserver

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

func TestChoiceOfManager(t *testing.T) {
	f := newFixture(t, 0)
	a, b, c := f.link("a"), f.link("b"), f.link("c")
	f.run(a, "a")
	f.run(b, "b")
	f.run(c, "c")
	f.awaitLinks("a b c")
	a.Reporter.SetQuorum(false)
	b.Reporter.SetSpare(true)
	f.awaitLinks("c b a")
	f.dial(f.admin, "a", "a")
	f.expect(errorOf(f.admin.Dial(t.Context(), "shop", "d")), relay.Silent)
	c.Streams.Close()
	b.Streams.Close()
	f.dial(f.admin, "", "a")
}

func TestRestoredTwin(t *testing.T) {
	f := newFixture(t, 0)
	stop := f.run(f.link("b"), "b")
	f.awaitLinks("b")
	twin, rotated := f.link("a"), relaytest.NewAuthority()
	twin.Identify = func() (relay.Hello, tls.Certificate) {
		return relay.Hello{Site: "shop", Store: "2", Revision: 9}, rotated.Issue("a", v1.RoleManager, f.ca.Endorse(rotated))
	}
	f.run(twin, "t")
	f.awaitLinks("b a@2")
	f.dial(f.admin, "", "b")
	f.dial(f.admin, "a@2", "t")
	stop()
	f.awaitLinks("a")
	f.run(f.link("b"), "b")
	f.awaitLinks("b a@2")
}

func TestRestart(t *testing.T) {
	f := newFixture(t, 0)
	a := f.link("a")
	stop := f.run(a, "a")
	f.awaitLinks("a")
	conn := f.dial(f.admin, "", "a")
	f.restart()
	f.expectCut(conn)
	f.awaitLinks("a")
	a.Reporter.SetSummary([]byte(`"fine"`))
	f.await("the summary on disk", func() bool { return bytes.Contains(must(os.ReadFile(f.file(contactsFile))), []byte("fine")) })
	stop()
	f.awaitLinks("")
	before := f.shop()
	f.restart()
	after := must(f.admin.Site(t.Context(), "shop"))
	if after.State != relay.SiteSilent || string(after.Summary) != `"fine"` {
		t.Errorf("site = %+v", after)
	}
	if after.LastContact.IsZero() || !after.LastContact.Equal(before.LastContact) {
		t.Errorf("last contact = %v, want %v", after.LastContact, before.LastContact)
	}
}

func TestDamagedFiles(t *testing.T) {
	f := newFixture(t, 0)
	f.stop()
	for name, fatal := range map[string]bool{contactsFile: false, registryFile: true, keyFile: true} {
		data := must(os.ReadFile(f.file(name)))
		os.WriteFile(f.file(name), data[:len(data)/2], 0o600)
		if _, err := Open(f.config); fatal != (err != nil) {
			t.Errorf("half of %s: error = %v", name, err)
		}
		os.WriteFile(f.file(name), data, 0o600)
	}
	os.Remove(f.file(keyFile))
	if _, err := Open(f.config); err == nil {
		t.Error("a lost key was replaced")
	}
}

func TestRelayNoticesHalfOpenLink(t *testing.T) {
	f := newFixture(t, time.Second)
	a := f.link("a")
	a.PingAfter = time.Hour
	g := f.behindGateway(a)
	f.run(a, "a")
	f.awaitLinks("a")
	g.losses.Add(1)
	f.awaitLinks("")
}

func TestManagerNoticesHalfOpenLink(t *testing.T) {
	f := newFixture(t, time.Hour)
	a := f.link("a")
	a.PingAfter = 2 * time.Second
	g := f.behindGateway(a)
	f.run(a, "a")
	f.awaitLinks("a")
	conn := f.dial(f.admin, "", "a")
	g.losses.Add(1)
	f.expectCut(conn) // when the next link replaces this one
	f.awaitLinks("a")
}

func TestDeadManagerDoesNotClaimAQuorum(t *testing.T) {
	f := newFixture(t, time.Hour)
	f.mu.Lock()
	f.probeTimeout = time.Second
	f.mu.Unlock()
	a, b := f.link("a"), f.link("b")
	g := f.behindGateway(a)
	f.run(a, "a")
	f.run(b, "b")
	f.awaitLinks("a b")
	g.losses.Add(1)
	b.Reporter.SetQuorum(false)
	f.awaitLinks("b")
}

// TestLinkWithoutAnswers shows that an upload does not wait for round trips, and that new streams go elsewhere.
func TestLinkWithoutAnswers(t *testing.T) {
	f := newFixture(t, time.Hour)
	a := f.link("a")
	g := f.behindGateway(a)
	f.run(a, "a")
	f.run(f.link("b"), "b")
	f.awaitLinks("a b")
	conn := f.dial(f.admin, "a", "a")
	g.losses.Add(1)
	go conn.Write(make([]byte, relay.StreamWindow))
	f.await("a full window under way", func() bool { return g.dropped.Load() >= relay.StreamWindow })
	f.dial(f.admin, "", "b")
}

func TestStalledStreamsHoldUpNoOther(t *testing.T) {
	f := newFixture(t, 0)
	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	var conns []net.Conn
	for range 2 {
		conn := f.dial(f.admin, "", "a")
		conns = append(conns, conn)
		for full := false; !full; { // of the echo, and then of what it cannot take
			conn.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
			full = errorOf(conn.Write(make([]byte, 64<<10))) != nil
		}
	}
	conn := f.dial(f.admin, "", "a")
	sent, got := make([]byte, 2*relay.StreamWindow), make([]byte, 2*relay.StreamWindow)
	rand.Read(sent)
	go conn.Write(sent)
	if _, err := io.ReadFull(conn, got); !bytes.Equal(sent, got) {
		t.Errorf("the echo differs: %v", err)
	}
	conn.Close()
	f.expect(f.admin.RemoveSite(t.Context(), "shop"), "")
	for _, c := range conns {
		f.expectCut(c)
	}
}

func TestStreamsAreLimitedAndFreed(t *testing.T) {
	f := newFixture(t, 0)
	a := f.link("a")
	var open atomic.Int32
	accept(t, a.Streams, func(c net.Conn) {
		open.Add(1)
		defer open.Add(-1)
		if got, want := c.RemoteAddr().String(), "relay "+f.token.Address+" from 127.0.0.1"; got != want {
			t.Errorf("address = %s, want %s", got, want)
		}
		io.WriteString(c, "a")
		io.Copy(io.Discard, c)
	})
	f.background(a.Run)
	f.awaitLinks("a")
	var conns []net.Conn
	for range relay.MaxStreams {
		conns = append(conns, f.dial(f.admin, "", "a"))
	}
	f.expect(errorOf(f.admin.Dial(t.Context(), "shop", "")), relay.Silent)
	for _, c := range conns {
		c.Close()
	}
	f.await("no streams", func() bool { return open.Load() == 0 && strings.Contains(f.metrics(), "streams 0") })
	f.dial(f.admin, "", "a")
}

func (f *fixture) metrics() string {
	w := httptest.NewRecorder()
	f.MetricsHandler(SiteCollector{Sites: f.Sites}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestMetricsAreInTheHelp(t *testing.T) {
	f := newFixture(t, 0)
	a := f.link("a")
	a.Reporter.SetSummary([]byte(`{"verdict":"Degraded","serving":"Yes","releases":["0.2.3"],
		"commits":["c1","the manifests of 2026-10-01T08:00:00Z"]}`))
	stop := f.run(a, "a")
	f.awaitLinks("a")
	for _, want := range []string{
		`site_serving{site="shop"} 1`,
		`site_info{commit="c1",release="0.2.3",serving="Yes",site="shop",state="Connected",verdict="Degraded"} 1`,
	} {
		if got := f.metrics(); !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	names := func(text string) []string {
		return slices.Compact(slices.Sorted(slices.Values(regexp.MustCompile(`warren_relay_\w+`).FindAllString(text, -1))))
	}
	help := must(os.ReadFile("../../../../cmd/warrenctl/help/relay.md"))
	if served, listed := names(f.metrics()), names(string(help)); !slices.Equal(served, listed) {
		t.Errorf("served %v, listed %v", served, listed)
	}
	stop()
	f.await("a silent site no longer to serve", func() bool { return !strings.Contains(f.metrics(), "site_serving") })
}
