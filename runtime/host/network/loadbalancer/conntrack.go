package loadbalancer

import (
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/conntrack"
)

// staleFlows selects UDP flows to forget. A UDP flow has no end, so conntrack sends it to the same place for as long as its client sends: to a task
// that has stopped, or past a service that was created later. When it is forgotten, the next packet gets another task. TCP connections are left
// alone: their task serves them until it is stopped.
type staleFlows struct {
	removedBackends map[backend]bool // that no frontend uses any more
	newPorts        map[uint16]bool  // published ports that did not exist before
}

// findStaleFlows returns the UDP flows that a change concerns.
func findStaleFlows(was, is map[frontend]pool, vips netip.Prefix) staleFlows {
	out := staleFlows{map[backend]bool{}, map[uint16]bool{}}
	eachUDP(was, func(f frontend, w pool) {
		for _, t := range w.backends {
			out.removedBackends[t] = true
		}
	})
	eachUDP(is, func(f frontend, w pool) {
		for _, t := range w.backends {
			delete(out.removedBackends, t)
		}
		if _, had := was[f]; !had && f.port != 0 && !vips.Contains(netip.AddrFrom4(f.address)) {
			out.newPorts[f.port] = true
		}
	})
	return out
}

func eachUDP(ways map[frontend]pool, do func(frontend, pool)) {
	for f, w := range ways {
		if f.protocol == unix.IPPROTO_UDP || f.protocol == anyProtocol {
			do(f, w)
		}
	}
}

// replyGrace is how long questions from before a change may still be answered.
const replyGrace = 200 * time.Millisecond

// dropStaleFlows forgets these flows after replyGrace.
func (b *Balancer) dropStaleFlows(f staleFlows) {
	if len(f.removedBackends)+len(f.newPorts) == 0 {
		return
	}
	time.AfterFunc(replyGrace, func() { b.deleteFlows(f.contains, "clients of UDP may keep sending to tasks that have stopped") })
}

// SetDownNetworks implements host.Conntrack.
func (b *Balancer) SetDownNetworks(down []netip.Prefix) {
	b.mu.Lock()
	fresh := slices.DeleteFunc(slices.Clone(down), func(p netip.Prefix) bool { return slices.Contains(b.down, p) })
	b.down = slices.Clone(down)
	b.mu.Unlock()
	if len(fresh) > 0 {
		time.AfterFunc(0, func() {
			b.deleteFlows(toNetworks(fresh).contains, "clients may keep waiting for tasks of nodes that are down")
		})
	}
}

func (b *Balancer) deleteFlows(isStale func(conntrack.Flow) bool, otherwise string) {
	if err := conntrack.Forget(isStale); err != nil {
		b.Log.Error(err, "cannot delete conntrack entries: "+otherwise)
	}
}

// toNetworks selects connections that were redirected to these networks.
type toNetworks []netip.Prefix

func (n toNetworks) contains(c conntrack.Flow) bool {
	return c.IsRedirected() && slices.ContainsFunc(n, func(p netip.Prefix) bool { return p.Contains(c.Reply.From.Addr()) })
}

func (f staleFlows) contains(c conntrack.Flow) bool {
	if c.Original.Protocol != unix.IPPROTO_UDP {
		return false
	}
	if !c.IsRedirected() {
		return !c.IsMasqueraded() && f.newPorts[c.Original.To.Port()] // a masqueraded one leads to another machine
	}
	task := c.Reply.From.Addr().As4()
	return f.removedBackends[backend{task, c.Reply.From.Port()}] || f.removedBackends[backend{address: task}]
}
