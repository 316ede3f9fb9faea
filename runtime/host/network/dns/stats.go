package dns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

// counters count questions by who answered them.
type counters struct{ services, cached, forwarded, failed atomic.Int64 }

// statsName is the name to ask for the counters, as usual for information about a server: dig CH TXT counts.warren. They are not secret.
const statsName = "counts." + zone

// Stats counts the questions since the server started, by who answered them.
type Stats struct {
	Services     int64 // answered from the zone file
	Cached       int64 // answered from the cache
	Forwarded    int64 // answered by a server of the host
	Failed       int64 // not answered
	CacheEntries int64 // present size of the cache
}

func (s *Server) statsReply(r *dns.Msg) *dns.Msg {
	if !strings.EqualFold(r.Question[0].Name, statsName) {
		return failure(r, dns.RcodeRefused)
	}
	m := reply(r)
	h := dns.RR_Header{Name: statsName, Rrtype: dns.TypeTXT, Class: dns.ClassCHAOS}
	for _, c := range []struct {
		name string
		n    int64
	}{
		{"services", s.counters.services.Load()}, {"cached", s.counters.cached.Load()}, {"forwarded", s.counters.forwarded.Load()},
		{"failed", s.counters.failed.Load()}, {"remembered", int64(s.forward.cache.len())},
	} {
		m.Answer = append(m.Answer, &dns.TXT{Hdr: h, Txt: []string{fmt.Sprintf("%s=%d", c.name, c.n)}})
	}
	return m
}

// ReadStats asks the server at an address of this machine.
func ReadStats(ctx context.Context, at netip.AddrPort) (Stats, error) {
	var out Stats
	fields := map[string]*int64{"services": &out.Services, "cached": &out.Cached, "forwarded": &out.Forwarded, "failed": &out.Failed, "remembered": &out.CacheEntries}
	m := new(dns.Msg).SetQuestion(statsName, dns.TypeTXT)
	m.Question[0].Qclass = dns.ClassCHAOS
	c := dns.Client{Timeout: time.Second}
	answer, _, err := c.ExchangeContext(ctx, m, at.String())
	if err == nil && len(answer.Answer) == 0 {
		err = errors.New("another program answers there")
	}
	if err != nil {
		return out, fmt.Errorf("query the DNS server at %s: %w", at, err)
	}
	for _, rr := range answer.Answer {
		if txt, ok := rr.(*dns.TXT); ok && len(txt.Txt) == 1 {
			name, value, _ := strings.Cut(txt.Txt[0], "=")
			if into := fields[name]; into != nil {
				*into, _ = strconv.ParseInt(value, 10, 64)
			}
		}
	}
	return out, nil
}
