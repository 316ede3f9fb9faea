package dns

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// ttl in seconds of all answers: a cache does not miss much in that time.
const ttl = 5

// answer returns the reply to a question about services, or nil if it should be forwarded. With yield, a reply from upstream takes precedence if it
// has records.
func (t *table) answer(r *dns.Msg, from client) (m *dns.Msg, yield bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	q := r.Question[0]
	name := strings.ToLower(q.Name)
	if q.Qclass != dns.ClassINET {
		return nil, false
	}
	if strings.HasSuffix(name, ".in-addr.arpa.") {
		return t.reverse(r, name), false
	}
	found, known := t.findFor(from, name)
	if known == notOurs {
		return nil, false
	}
	m = reply(r)
	if known == missing {
		m.Rcode = dns.RcodeNameError
	} else if found.service != nil {
		found.onLAN = t.lanAddress(found.service, from)
		found.addRecords(m, q, from)
	}
	if len(m.Answer) == 0 {
		m.Ns = []dns.RR{soaRecord(found.zone)}
	}
	// Other records of a public name, such as MX and TXT, still come from outside.
	isOurType := len(m.Answer) > 0 || q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA
	if known == upstreamFirst && isOurType && t.isProjectName(from, name, found) {
		return m, false
	}
	return m, known == upstreamFirst || found.zone != zone && isDelegationType(q.Qtype)
}

// isDelegationType reports whether a type of records is about a domain as such. A service may have the name of a public domain, like app or com,
// whose names cannot be verified without these records.
func isDelegationType(kind uint16) bool {
	return kind == dns.TypeNS || kind == dns.TypeSOA || kind == dns.TypeDS || kind == dns.TypeDNSKEY
}

func reply(r *dns.Msg) *dns.Msg {
	m := new(dns.Msg).SetReply(r)
	m.Authoritative, m.RecursionAvailable = true, true
	return m
}

// addRecords adds the records of the requested type. A name without such records exists all the same.
func (g *target) addRecords(m *dns.Msg, q dns.Question, from client) {
	switch q.Qtype {
	case dns.TypeA, dns.TypeANY:
		for _, addr := range g.addresses(from) {
			m.Answer = append(m.Answer, aRecord(q.Name, addr))
		}
	case dns.TypeSRV:
		g.addSRV(m, q.Name)
	}
}

// addresses returns the addresses in random order, to spread the load of those who take the first.
//
// A task of a service with all ports gets its own address, as in Docker: programs listen at their own name, and check their health by it.
func (g *target) addresses(from client) []netip.Addr {
	hasAddress := !g.perTask || len(g.tasks) > 0
	if hasAddress && g.onLAN.IsValid() {
		return []netip.Addr{g.onLAN}
	}
	if !g.perTask && g.service.allPorts && from.task().Service == g.service.name {
		return []netip.Addr{from.addr}
	}
	if !g.perTask {
		return []netip.Addr{g.service.vip}
	}
	out := make([]netip.Addr, len(g.tasks))
	for i, k := range g.tasks {
		out[i] = k.addr
	}
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}

// reverse answers a question for the name of an address. Addresses of our own networks are never forwarded.
func (t *table) reverse(r *dns.Msg, name string) *dns.Msg {
	addr, ok := parseReverse(name)
	if !ok {
		return nil
	}
	m := reply(r)
	full, found := t.byAddr[addr]
	switch {
	case found && r.Question[0].Qtype == dns.TypePTR:
		m.Answer = []dns.RR{&dns.PTR{Hdr: header(r.Question[0].Name, dns.TypePTR), Ptr: full}}
		return m
	case found:
	case !t.ownsAddress(addr):
		return nil
	default:
		m.Rcode = dns.RcodeNameError
	}
	m.Ns = []dns.RR{soaRecord(name)}
	return m
}

func (t *table) ownsAddress(addr netip.Addr) bool {
	return slices.ContainsFunc(t.networks, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// parseReverse parses 4.3.2.1.in-addr.arpa. as 1.2.3.4.
func parseReverse(name string) (netip.Addr, bool) {
	labels := strings.Split(strings.TrimSuffix(name, ".in-addr.arpa."), ".")
	if len(labels) != 4 {
		return netip.Addr{}, false
	}
	addr, err := netip.ParseAddr(labels[3] + "." + labels[2] + "." + labels[1] + "." + labels[0])
	return addr, err == nil
}

func header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

func aRecord(name string, addr netip.Addr) dns.RR {
	return &dns.A{Hdr: header(name, dns.TypeA), A: addr.AsSlice()}
}

// soaRecord is for an answer without records, and says for how long that may be cached.
func soaRecord(owner string) dns.RR {
	return &dns.SOA{Hdr: header(owner, dns.TypeSOA), Ns: zone, Mbox: "nobody." + zone, Serial: 1, Refresh: ttl, Retry: ttl, Expire: ttl, Minttl: ttl}
}

// selectPorts parses [_PORT.][_PROTOCOL] before a name, as in _80._tcp.web. Our ports have numbers, not names.
func (g *target) selectPorts(before []string) bool {
	if len(before) == 0 {
		return true
	}
	proto := before[len(before)-1]
	if len(before) > 2 || proto != "_tcp" && proto != "_udp" {
		return false
	}
	g.ports = nil
	for _, p := range g.service.ports {
		if "_"+strings.ToLower(string(p.Protocol)) == proto && (len(before) == 1 || before[0] == "_"+strconv.Itoa(p.Port)) {
			g.ports = append(g.ports, p)
		}
	}
	return true
}

// addSRV adds the port and address of the service, or those of each of its tasks.
func (g *target) addSRV(m *dns.Msg, owner string) {
	for _, p := range g.ports {
		if !g.perTask {
			m.Answer = append(m.Answer, srvRecord(owner, p.Port, g.service.name+"."+zone))
			continue
		}
		for _, k := range g.tasks {
			m.Answer = append(m.Answer, srvRecord(owner, p.TargetPort, k.name+"."+g.service.name+"."+zone))
		}
	}
	if len(m.Answer) == 0 {
		return
	}
	if !g.perTask {
		m.Extra = append(m.Extra, aRecord(g.service.name+"."+zone, g.service.vip))
		return
	}
	for _, k := range g.tasks {
		m.Extra = append(m.Extra, aRecord(k.name+"."+g.service.name+"."+zone, k.addr))
	}
}

func srvRecord(owner string, port int, to string) dns.RR {
	return &dns.SRV{Hdr: header(owner, dns.TypeSRV), Weight: 1, Port: uint16(port), Target: to}
}
