package dns

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/testr"
	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// others is an upstream server on loopback.
type others struct {
	port   uint16
	answer atomic.Pointer[func(w dns.ResponseWriter, r *dns.Msg)]
}

func (o *others) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	(*o.answer.Load())(w, r)
}

func (o *others) does(f func(w dns.ResponseWriter, r *dns.Msg)) { o.answer.Store(&f) }

// says makes it answer everything with one record.
func (o *others) says(ttl int, address string) {
	o.does(func(w dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetReply(r)
		rr, _ := dns.NewRR(fmt.Sprintf("%s %d IN A %s", r.Question[0].Name, ttl, address))
		m.Answer = []dns.RR{rr}
		_ = w.WriteMsg(m)
	})
}

func startOthers(t *testing.T) *others {
	listener, packets := pair(t, "127.0.0.1")
	o := &others{port: uint16(packets.LocalAddr().(*net.UDPAddr).Port)}
	o.says(60, "192.0.2.1")
	for _, s := range []*dns.Server{{PacketConn: packets, Handler: o}, {Listener: listener, Handler: o}} {
		started := make(chan struct{})
		s.NotifyStartedFunc = func() { close(started) }
		go func() { _ = s.ActivateAndServe() }()
		<-started
		t.Cleanup(func() { _ = s.Shutdown() })
	}
	return o
}

// pair listens at a free port for TCP and UDP.
func pair(t *testing.T, ip string) (net.Listener, net.PacketConn) {
	for {
		listener, err := net.Listen("tcp4", ip+":0")
		if err != nil {
			t.Fatal(err)
		}
		packets, err := net.ListenPacket("udp4", listener.Addr().String())
		if err == nil {
			return listener, packets
		}
		listener.Close()
	}
}

// place is a server with its zone file and upstream server.
type place struct {
	*Server
	names *ZoneFile
	at    string
}

func start(t *testing.T, upstreamPort uint16, resolvConf string) *place {
	dir := t.TempDir()
	conf := filepath.Join(dir, "resolv.conf")
	write(t, conf, resolvConf)
	listener, packets := pair(t, "127.0.0.2")
	s := &Server{UDP: packets.(*net.UDPConn), TCP: listener.(*net.TCPListener), RunDir: dir, Log: testr.New(t), ResolvConf: conf, upstreamPort: upstreamPort}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return &place{Server: s, names: &ZoneFile{RunDir: dir, Networks: func() []netip.Prefix { return someNetworks }}, at: packets.LocalAddr().String()}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".new", []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func (p *place) set(t *testing.T, all []host.Service) {
	t.Helper()
	if err := p.names.SetServices(t.Context(), all); err != nil {
		t.Fatal(err)
	}
}

// ask checks the code of the answer and returns it.
func (p *place) ask(t *testing.T, network, name, kind string, code int) *dns.Msg {
	t.Helper()
	m := p.exchange(t, network, name, kind)
	if m.Rcode != code {
		t.Fatalf("%s %s: got %s, want %s", name, kind, dns.RcodeToString[m.Rcode], dns.RcodeToString[code])
	}
	return m
}

func (p *place) exchange(t *testing.T, network, name, kind string) *dns.Msg {
	t.Helper()
	c := dns.Client{Net: network, Timeout: patience}
	m, _, err := c.Exchange(ask(name, kind), p.at)
	if err != nil {
		t.Fatalf("%s %s: %v", name, kind, err)
	}
	return m
}

// patience is how long a busy machine may take to answer.
const patience = 20 * time.Second

func init() { queryTimeout = patience / 2 }

func TestTableIsReadAtOnce(t *testing.T) {
	p := start(t, 1, "")
	p.ask(t, "udp", "web.warren", "A", dns.RcodeServerFailure) // the services are not known yet
	for i := range 200 {
		address := fmt.Sprintf("10.1.0.%d", i)
		p.set(t, []host.Service{{Name: "web", VIPSpec: v1.VIPSpec{Address: address}}})
		if got := p.ask(t, "udp", "web", "A", dns.RcodeSuccess).Answer[0].(*dns.A).A.String(); got != address {
			t.Fatalf("got %s after SetServices had returned with %s", got, address)
		}
	}
	if err := os.Remove(filepath.Join(p.RunDir, FileName)); err != nil {
		t.Fatal(err)
	}
	p.ask(t, "udp", "web", "A", dns.RcodeSuccess)
	write(t, filepath.Join(p.RunDir, FileName), "{")
	p.ask(t, "udp", "web", "A", dns.RcodeSuccess)
}

// TestChangesAreReadAtOnce: changes of many services are read at once, wherever they are in the file, and the amount written does not grow with the
// number of services.
func TestChangesAreReadAtOnce(t *testing.T) {
	p := start(t, 1, "")
	var all []host.Service
	for i := range 2000 {
		all = append(all, host.Service{Name: fmt.Sprintf("s%d", i), VIPSpec: v1.VIPSpec{Address: fmt.Sprintf("10.1.%d.%d", i/250, i%250)}})
	}
	p.set(t, all)
	whole := p.names.baseSize
	written, replaced := 0, 0
	for i := range 3000 {
		web, old := host.Service{Name: "web", VIPSpec: v1.VIPSpec{Address: fmt.Sprintf("10.2.%d.%d", i/250, i%250)}}, p.names.changesSize
		if err := p.names.UpdateServices(t.Context(), []host.Service{all[i%2000], web}, []string{"unknown"}); err != nil {
			t.Fatal(err)
		}
		if added := p.names.changesSize - old; added > 0 {
			written += added
		} else {
			replaced++
		}
		if i%100 == 0 || p.names.changesSize == 0 {
			if got := p.ask(t, "udp", "web", "A", dns.RcodeSuccess).Answer[0].(*dns.A).A.String(); got != web.Address {
				t.Fatalf("got %s after ChangeServices had returned with %s", got, web.Address)
			}
			p.ask(t, "udp", "s1999", "A", dns.RcodeSuccess)
		}
	}
	if written > 3000*200 || replaced < 1 || replaced > written/whole+1 {
		t.Errorf("%d bytes were added and %d times all %d written", written, replaced, whole)
	}
	if err := p.names.UpdateServices(t.Context(), nil, []string{"web", "s7"}); err != nil {
		t.Fatal(err)
	}
	p.ask(t, "udp", "web.warren", "A", dns.RcodeNameError)
	p.ask(t, "udp", "s7.warren", "A", dns.RcodeNameError)
	if err := os.Remove(filepath.Join(p.RunDir, FileName)); err != nil {
		t.Fatal(err)
	}
	if err := p.names.UpdateServices(t.Context(), all[7:8], nil); err != nil {
		t.Fatal(err)
	}
	p.ask(t, "udp", "s7.warren", "A", dns.RcodeSuccess)
}

func TestLongAnswersComeByTCP(t *testing.T) {
	p := start(t, 1, "")
	web := host.Service{Name: "web"}
	for i := range 99 {
		web.Backends = append(web.Backends, backend(fmt.Sprintf("web-%d-1", i+1), i+1, fmt.Sprintf("10.0.1.%d", i+1)))
	}
	p.set(t, []host.Service{web})
	if m := p.ask(t, "udp", "tasks.web", "A", dns.RcodeSuccess); !m.Truncated || len(m.Answer) == 0 {
		t.Errorf("by UDP: truncated %t, %d answers", m.Truncated, len(m.Answer))
	}
	first := p.ask(t, "tcp", "tasks.web", "A", dns.RcodeSuccess)
	if first.Truncated || len(first.Answer) != 99 {
		t.Errorf("by TCP: truncated %t, %d answers", first.Truncated, len(first.Answer))
	}
	if again := p.ask(t, "tcp", "tasks.web", "A", dns.RcodeSuccess); again.String() == first.String() {
		t.Error("99 tasks came in the same order twice")
	}
}

func TestCounts(t *testing.T) {
	o := startOthers(t)
	p := start(t, o.port, "nameserver 127.0.0.1\n")
	p.set(t, someServices)
	p.ask(t, "udp", "web", "A", dns.RcodeSuccess)
	p.ask(t, "udp", "example.com", "A", dns.RcodeSuccess)
	p.ask(t, "udp", "example.com", "A", dns.RcodeSuccess)
	p.ask(t, "udp", "nothing.warren", "A", dns.RcodeNameError)
	got, err := ReadStats(t.Context(), netip.MustParseAddrPort(p.at))
	for end := time.Now().Add(patience); err != nil && time.Now().Before(end); { // it waits for a second only
		got, err = ReadStats(t.Context(), netip.MustParseAddrPort(p.at))
	}
	if want := (Stats{Services: 2, Forwarded: 1, Cached: 1, CacheEntries: 1}); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// TestEDNS: a question with a later version gets the version that we support (RFC 6891, section 6.1.3).
func TestEDNS(t *testing.T) {
	p := start(t, 1, "")
	p.set(t, someServices)
	option := func(version uint8) dns.RR {
		o := &dns.OPT{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeOPT}}
		o.SetUDPSize(1232)
		o.SetVersion(version)
		return o
	}
	for _, c := range []struct {
		options []dns.RR
		code    int
	}{{[]dns.RR{option(0)}, dns.RcodeSuccess}, {[]dns.RR{option(1)}, dns.RcodeBadVers}, {[]dns.RR{option(0), option(0)}, dns.RcodeFormatError}} {
		r := ask("web", "A")
		r.Extra = c.options
		m, _, err := (&dns.Client{Timeout: patience}).Exchange(r, p.at)
		if err != nil {
			t.Fatal(err)
		}
		if opt := m.IsEdns0(); m.Rcode != c.code || opt == nil || opt.Version() != 0 || (c.code == dns.RcodeSuccess) != (len(m.Answer) == 1) {
			t.Errorf("asked with %v: got %s", c.options, m)
		}
	}
}
