package dns

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"
)

func address(m *dns.Msg) string {
	if len(m.Answer) == 0 {
		return "none"
	}
	return m.Answer[0].(*dns.A).A.String()
}

func TestForwardAndCache(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.1\n")
	for range 3 {
		if got := address(p.ask(t, "udp", "example.com", "A", dns.RcodeSuccess)); got != "192.0.2.1" {
			t.Fatal(got)
		}
	}
	if asked, cached := p.counters.forwarded.Load(), p.counters.cached.Load(); asked != 1 || cached != 2 {
		t.Errorf("of 3 equal questions %d were forwarded, and %d answered from the cache", asked, cached)
	}
	o.says(0, "192.0.2.2")
	for _, want := range []string{"192.0.2.2", "192.0.2.3"} {
		o.says(0, want)
		if got := address(p.ask(t, "udp", "short.example.com", "A", dns.RcodeSuccess)); got != want {
			t.Errorf("TTL 0: got %s, want %s", got, want)
		}
	}
	write(t, p.ResolvConf, "nameserver 127.0.0.1\n# another network\n")
	if got := address(p.ask(t, "udp", "example.com", "A", dns.RcodeSuccess)); got != "192.0.2.3" {
		t.Errorf("the host has other servers, and the answer is an old one: %s", got)
	}
}

func TestNothingIsRemembered(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.1\n")
	o.does(func(w dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetRcode(r, dns.RcodeNameError)
		m.Ns = []dns.RR{soaRecord("com.")}
		_ = w.WriteMsg(m)
	})
	for range 3 {
		p.ask(t, "udp", "nothing.example.com", "A", dns.RcodeNameError)
	}
	if asked, cached := p.counters.forwarded.Load(), p.counters.cached.Load(); asked != 1 || cached != 2 {
		t.Errorf("of 3 equal questions %d were forwarded, and %d answered from the cache", asked, cached)
	}
}

func TestNextServer(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.3\nnameserver 127.0.0.1\n") // nobody listens at the first
	p.ask(t, "udp", "example.com", "A", dns.RcodeSuccess)
	if first, _ := p.forward.upstream.current(); first[0].server.Addr() != netip.MustParseAddr("127.0.0.1") {
		t.Errorf("it still asks %s first", first[0].server)
	}
}

func TestLongAnswersOfOthers(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.1\n")
	o.does(func(w dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetReply(r)
		for i := range 99 {
			m.Answer = append(m.Answer, aRecord(r.Question[0].Name, netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})))
		}
		truncate(m, r, w.RemoteAddr().Network())
		_ = w.WriteMsg(m)
	})
	if m := p.ask(t, "udp", "many.example.com", "A", dns.RcodeSuccess); !m.Truncated {
		t.Error("a part was passed on as the whole")
	}
	if m := p.ask(t, "tcp", "many.example.com", "A", dns.RcodeSuccess); m.Truncated || len(m.Answer) != 99 {
		t.Errorf("by TCP: truncated %t, %d answers", m.Truncated, len(m.Answer))
	}
}

// TestNoServer: without a route to the servers the answer comes at once, and only the first question waits for a server that does not answer.
func TestNoServer(t *testing.T) {
	for name, conf := range map[string]string{"none": "", "itself": "nameserver 127.0.0.2\n", "refused": "nameserver 127.0.0.3\n"} {
		t.Run(name, func(t *testing.T) {
			p, before := start(t, 1, conf), time.Now()
			p.ask(t, "udp", "example.com", "A", dns.RcodeServerFailure)
			if took := time.Since(before); took >= lateAnswerTimeout { // after which nothing is waited for any more
				t.Errorf("took %s", took)
			}
		})
	}
	t.Run("silent", func(t *testing.T) {
		o := startOthers(t)
		p := start(t, o.port, "nameserver 127.0.0.1\n")
		o.does(func(dns.ResponseWriter, *dns.Msg) {})
		p.ask(t, "udp", "example.com", "A", dns.RcodeServerFailure)
		for !p.forward.upstream.isSilent() {
			time.Sleep(time.Millisecond)
		}
		o.says(60, "192.0.2.1")
		for end := time.Now().Add(20 * time.Second); p.exchange(t, "udp", "example.com", "A").Rcode != dns.RcodeSuccess; { // clients ask again
			if time.Now().After(end) {
				t.Fatal("it answers again, and is not asked")
			}
		}
		if p.forward.upstream.isSilent() {
			t.Error("it answers again, and is still thought to be silent")
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	var c cache
	now := time.Now()
	m := new(dns.Msg).SetReply(ask("x", "A"))
	m.Answer = []dns.RR{aRecord("x.", netip.MustParseAddr("192.0.2.1"))}
	for i := range 5 * cacheSize {
		c.put(question{kind: uint16(i)}, m, now)
		c.get(question{kind: 0}, now)
	}
	if c.len() > cacheSize {
		t.Errorf("%d answers are kept", c.len())
	}
	if c.get(question{kind: 0}, now) == nil {
		t.Error("an answer that was asked for all the time is gone")
	}
	if got := c.get(question{kind: 0}, now.Add(2*time.Second)); got.Answer[0].Header().Ttl != ttl-2 {
		t.Errorf("after 2 s: %s", got.Answer[0])
	}
	if got := c.get(question{kind: 0}, now.Add(ttl*time.Second)); got != nil {
		t.Errorf("after its time: %s", got)
	}
}

func TestParseServers(t *testing.T) {
	raw := "# x\nsearch a b\nnameserver 127.0.0.53\nnameserver 10.0.1.1\nnameserver ::ffff:10.0.1.1\nnameserver fe80::1%eth0 x\nnameserver rubbish\nnameserver\n"
	want := []netip.AddrPort{netip.MustParseAddrPort("127.0.0.53:53"), netip.MustParseAddrPort("[fe80::1%eth0]:53")}
	if got := parseServers([]byte(raw), netip.MustParseAddr("10.0.1.1"), 53); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestOthersComeFirst: a service does not hide names of a public domain, and keeps its own if no other server knows them.
func TestOthersComeFirst(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.1\n")
	p.set(t, someServices)
	if got := address(p.ask(t, "udp", "com-pany.com", "A", dns.RcodeSuccess)); got != "192.0.2.1" {
		t.Errorf("com-pany.com with a service called com: %s", got)
	}
	o.does(func(w dns.ResponseWriter, r *dns.Msg) { _ = w.WriteMsg(new(dns.Msg).SetRcode(r, dns.RcodeNameError)) })
	if got := address(p.ask(t, "udp", "shop.eu", "A", dns.RcodeSuccess)); got != "10.0.1.7" {
		t.Errorf("service shop.eu, which others do not know: %s", got)
	}
}
