package dns

import (
	"net"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"warren.io/warren/runtime/host/network/fencerules"
)

// allowAnswer lets a fenced client reach the addresses that it is about to get.
func (s *Server) allowAnswer(from netip.Addr, r, answer *dns.Msg) {
	if answer == nil {
		return
	}
	if err := s.fences.Record(s.RunDir, from, r.Question[0].Name, answer.Answer); err != nil {
		s.Log.Error(err, "cannot allow the address of a name")
	}
}

// isClosed reports whether a server that a task has named is in a range that is closed to it. Servers in the cluster's
// own networks are tasks, which no fence concerns.
func (s *Server) isClosed(c client, server netip.Addr) bool {
	if !fencerules.Closes(s.RunDir, c.addr, server) {
		return false
	}
	t := s.names.current()
	if t == nil {
		return true
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return !t.ownsAddress(server)
}

// lookupReply tells the node, and no task, by which names a task has found an address. It is nil for other queries.
func (s *Server) lookupReply(r *dns.Msg, from netip.Addr) *dns.Msg {
	names, isLookup := s.fences.Answer(r.Question[0].Name)
	if !isLookup || !isOfMachine(from) {
		return nil
	}
	m := reply(r)
	for _, name := range names {
		h := dns.RR_Header{Name: r.Question[0].Name, Rrtype: dns.TypePTR, Class: dns.ClassCHAOS}
		m.Answer = append(m.Answer, &dns.PTR{Hdr: h, Ptr: name + "."})
	}
	return m
}

// isOfMachine reports whether this machine has an address. NAT may give its own queries any of them.
func isOfMachine(a netip.Addr) bool {
	all, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(all, func(own net.Addr) bool {
		p, ok := own.(*net.IPNet)
		return ok && p.IP.Equal(a.AsSlice())
	})
}
