package dns

import (
	"net/netip"
	"testing"

	"github.com/miekg/dns"
)

// FuzzAnswer: every question of a task gets a valid answer, or is forwarded.
func FuzzAnswer(f *testing.F) {
	table := newTable(someServices, someNetworks)
	for _, q := range []*dns.Msg{ask("web", "A"), ask("_80._tcp.tasks.web.warren", "SRV"), ask("1.0.1.10.in-addr.arpa", "PTR"), ask(".", "NS"), ask("warren", "ANY")} {
		packed, err := q.Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(packed)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		r := new(dns.Msg)
		if r.Unpack(raw) != nil || len(r.Question) != 1 {
			return // the library answers those
		}
		m, _ := table.answer(r, machine)
		if m == nil {
			m = failure(r, dns.RcodeServerFailure)
		}
		truncate(m, r, "udp")
		if packed, err := m.Pack(); err != nil || len(packed) > 65535 {
			t.Errorf("%d bytes, %v: %s", len(packed), err, m)
		}
	})
}

// FuzzServers: a resolv.conf may contain anything.
func FuzzServers(f *testing.F) {
	self := netip.MustParseAddr("10.0.1.1")
	f.Add([]byte("nameserver 10.0.1.1\nnameserver\t::1\noptions x\n"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		got := parseServers(raw, self, port)
		if len(got) > maxServers {
			t.Errorf("%d servers", len(got))
		}
		for _, s := range got {
			if s.Addr().Unmap() == self {
				t.Error("it asks itself")
			}
		}
	})
}
