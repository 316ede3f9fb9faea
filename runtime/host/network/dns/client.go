package dns

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/fencerules"
)

// client is who has sent a query.
type client struct {
	addr netip.Addr
	task func() host.DNSClient // reads a file, which most answers do not need
}

func (s *Server) clientAt(addr netip.Addr) client {
	return client{addr, sync.OnceValue(func() host.DNSClient { return host.ReadDNSClient(s.RunDir, addr) })}
}

// findFor is find for a client, whose own project goes first. Its search list would do that for a single label, but a name like db-0.db is
// asked as it is first, and by musl in no other way.
func (t *table) findFor(c client, name string) (target, nameStatus) {
	found, known := t.find(name)
	if t.leavesNamespace(c, name, found) {
		found, known = target{}, notOurs
	}
	if found.zone == zone || strings.Count(name, ".") < 2 || c.task().Domain == "" {
		return found, known
	}
	own, inProject := t.find(name + strings.ToLower(c.task().Domain) + ".")
	if inProject != exists {
		return found, known
	}
	if own.zone = name[strings.LastIndexByte(name[:len(name)-1], '.')+1:]; known == notOurs || own.ambiguous {
		known = upstreamFirst
	}
	return own, known
}

// isProjectName reports whether a name belongs to the client's project, and so hides an outside name from that client.
// As in Docker, these are the names on the client's networks: no other project can take over a public domain.
func (t *table) isProjectName(c client, name string, found target) bool {
	project, inProject := strings.CutSuffix(strings.ToLower(c.task().Domain)+".", "."+zone)
	if !inProject || found.mayBePublic(name) {
		return false
	}
	var networks []string
	if own := t.services[c.task().Service]; own != nil {
		networks = slices.DeleteFunc(slices.Clone(own.networks), func(n string) bool { return n == v1.DefaultNetwork })
	}
	if len(networks) == 0 { // as in a namespace of Kubernetes
		return strings.HasPrefix(found.service.name, project+"-")
	}
	return slices.ContainsFunc(networks, func(n string) bool { return slices.Contains(found.service.networks, n) })
}

// mayBePublic reports whether a name may match the target by accident, as tasks.example.org does with the alias
// example.org.
func (g *target) mayBePublic(name string) bool {
	name = strings.TrimSuffix(name, ".")
	isAbove := func(alias string) bool { return strings.Contains(alias, ".") && strings.HasSuffix(name, "."+alias) }
	if slices.Contains(g.service.aliases, name) {
		return false
	}
	return g.ambiguous || strings.Contains(g.service.name, ".") || slices.ContainsFunc(g.service.aliases, isAbove)
}

// maxForwarderLists limits the lists of servers that are remembered with their answers.
const maxForwarderLists = 32

// forwarders has a forwarder for each list of servers that tasks name. They share no cache, since their answers may differ.
type forwarders struct {
	mu        sync.Mutex
	byServers map[string]*forwarder
}

// forwarderOf returns what resolves a name that is not ours for a client, or nil if all its servers are closed to it.
func (s *Server) forwarderOf(c client, name string) *forwarder {
	if len(c.task().Forwarders) == 0 {
		return &s.forward
	}
	var servers []netip.AddrPort
	for _, text := range c.task().Forwarders {
		a, err := netip.ParseAddr(text)
		if a = a.Unmap(); a.IsLoopback() { // that of the task, not of the machine
			a = c.addr
		}
		if err == nil && a != s.forward.upstream.self {
			servers = append(servers, netip.AddrPortFrom(a, s.forward.upstream.port))
		}
	}
	// A task must not give the answers that open its fence, neither as a server nor through a link that it controls.
	opensFence := fencerules.AllowsName(s.RunDir, c.addr, name)
	if opensFence {
		servers = slices.DeleteFunc(servers, func(a netip.AddrPort) bool { return a.Addr() == c.addr })
	}
	if len(servers) == 0 { // the task has named only its node, or itself
		return &s.forward
	}
	if servers = slices.DeleteFunc(servers, func(a netip.AddrPort) bool { return s.isClosed(c, a.Addr()) }); len(servers) == 0 {
		return nil
	}
	if opensFence {
		return s.custom.get(fromMachine(servers))
	}
	return s.custom.get(routesOf(c, servers))
}

func (f *forwarders) get(servers []route) *forwarder {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := fmt.Sprint(servers)
	if f.byServers[key] == nil {
		if f.byServers == nil || len(f.byServers) >= maxForwarderLists {
			f.byServers = map[string]*forwarder{}
		}
		f.byServers[key] = &forwarder{upstream: upstream{servers: servers}, asksTask: slices.ContainsFunc(servers, route.isOfTask)}
	}
	return f.byServers[key]
}
