package dns

import (
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	cacheSize       = 2000 // answers
	maxCachedAnswer = 4096 // bytes; longer answers are not cached
	maxTTL          = time.Hour
	maxNegativeTTL  = time.Minute // of the answer that something does not exist
)

// question is the key of a cached answer.
type question struct {
	name        string // in lower case
	kind, class uint16
	dnssec, raw bool // with signatures; unchecked (CD bit)
}

// cache has the answers of other servers for as long as they allow. It has two halves: when the recent one is full, it replaces the old one; an
// answer that is used moves to the recent one.
type cache struct {
	mu          sync.Mutex
	recent, old map[question]cacheEntry
}

type cacheEntry struct {
	packed   []byte
	at, ends time.Time
}

// get returns a copy with the remaining times to live, or nil.
func (c *cache) get(q question, now time.Time) *dns.Msg {
	c.mu.Lock()
	k, ok := c.recent[q]
	if !ok {
		if k, ok = c.old[q]; ok && now.Before(k.ends) {
			c.store(q, k)
		}
	}
	c.mu.Unlock()
	m := new(dns.Msg)
	if !ok || !now.Before(k.ends) || m.Unpack(k.packed) != nil {
		return nil
	}
	age := uint32(now.Sub(k.at) / time.Second)
	for _, rr := range records(m) {
		h := rr.Header()
		h.Ttl -= min(age, h.Ttl)
	}
	return m
}

// put caches an answer, if that is allowed.
func (c *cache) put(q question, m *dns.Msg, now time.Time) {
	life := lifetime(m)
	if life <= 0 || m.Truncated {
		return
	}
	packed, err := m.Pack()
	if err != nil || len(packed) > maxCachedAnswer {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store(q, cacheEntry{packed: packed, at: now, ends: now.Add(life)})
}

func (c *cache) store(q question, k cacheEntry) {
	if c.recent == nil || len(c.recent) >= cacheSize/2 {
		c.recent, c.old = map[question]cacheEntry{}, c.recent
	}
	c.recent[q] = k
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recent, c.old = nil, nil
}

func (c *cache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.recent) + len(c.old)
}

// lifetime returns the shortest time to live of all records. For a negative answer it is that in the SOA record (RFC 2308, section 5), or 0 without
// one.
func lifetime(m *dns.Msg) time.Duration {
	most := maxTTL
	if len(m.Answer) == 0 || m.Rcode == dns.RcodeNameError {
		most = 0
		for _, rr := range m.Ns {
			if s, ok := rr.(*dns.SOA); ok {
				most = min(maxNegativeTTL, time.Duration(s.Minttl)*time.Second)
			}
		}
	}
	for _, rr := range records(m) {
		most = min(most, time.Duration(rr.Header().Ttl)*time.Second)
	}
	return most
}

// records returns all records that have a time to live.
func records(m *dns.Msg) []dns.RR {
	var out []dns.RR
	for _, part := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range part {
			if rr.Header().Rrtype != dns.TypeOPT {
				out = append(out, rr)
			}
		}
	}
	return out
}
