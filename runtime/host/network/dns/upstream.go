package dns

import (
	"bytes"
	"io/fs"
	"net/netip"
	"os"
	"sync"

	"github.com/miekg/dns"
)

// upstream has the servers in the host's resolv.conf, which is checked for changes at each question. Unlike tasks, the host can also reach servers on
// its own loopback.
type upstream struct {
	path string     // "" if servers are given
	self netip.Addr // our own address, which must not be asked
	port uint16     // 53, except in tests

	mu        sync.Mutex
	from      fs.FileInfo
	read      bool
	servers   []route
	preferred int // index of the one that answered last
	silent    bool
}

// current returns all servers, the one that answered last first, and whether they have changed.
func (u *upstream) current() (servers []route, changed bool) {
	info, _ := os.Stat(u.path)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.path != "" && (!u.read || !sameFile(u.from, info)) {
		raw, _ := os.ReadFile(u.path) // without it there are no servers, and the question fails
		changed = u.read
		u.servers, u.from, u.read, u.preferred, u.silent = fromMachine(parseServers(raw, u.self, u.port)), info, true, 0, false
	}
	servers = append(servers, u.servers[u.preferred:]...)
	return append(servers, u.servers[:u.preferred]...), changed
}

// answered notes that a server has answered, or with an invalid address that none has.
func (u *upstream) answered(by route) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.silent = !by.server.IsValid()
	for i, s := range u.servers {
		if s == by {
			u.preferred = i
		}
	}
}

func (u *upstream) isSilent() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.silent
}

// maxServers is more than any resolver uses.
const maxServers = 8

// parseServers returns the name servers in a resolv.conf, without self.
func parseServers(raw []byte, self netip.Addr, port uint16) (out []netip.AddrPort) {
	conf, err := dns.ClientConfigFromReader(bytes.NewReader(raw))
	if err != nil {
		return nil
	}
	for _, text := range conf.Servers {
		if a, err := netip.ParseAddr(text); err == nil && a.Unmap() != self && len(out) < maxServers {
			out = append(out, netip.AddrPortFrom(a, port))
		}
	}
	return out
}
