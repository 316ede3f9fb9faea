// Package dns resolves names of services for tasks, and forwards all other questions to the servers of the host.
//
// It has two halves. ZoneFile, in warren, writes the services to a file. Server, in a process of its own that outlives warren, reads the file and
// answers at the address of the node's bridge. The server is our own so that no answer is outdated once SetServices has returned, and no question is
// lost while warren or the server restarts.
package dns

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/go-logr/logr"
	"github.com/miekg/dns"

	"warren.io/warren/runtime/host/network/fencerules"
)

// Server is a DNS server at one address.
type Server struct {
	UDP    *net.UDPConn
	TCP    *net.TCPListener
	RunDir string // of the node, with the zone file
	Log    logr.Logger
	// ResolvConf has the servers for all other names; "" means /etc/resolv.conf.
	ResolvConf string

	upstreamPort uint16 // for tests; 0 means 53

	steered  *steeredConn // nil: UDP is bound to port 53
	names    zoneReader
	forward  forwarder
	custom   forwarders
	counters counters
	fences   fencerules.Names
}

const (
	maxUDPSize = 1232 // longest question in bytes, and longest answer unless the question allows more: they fit into any packet
	// drainTimeout is how long questions in progress may take when the server stops.
	drainTimeout = 500 * time.Millisecond
)

// Serve answers until ctx ends. Questions that were not read by then stay in the sockets, for other processes that have them.
func (s *Server) Serve(ctx context.Context) error {
	s.ResolvConf = cmp.Or(s.ResolvConf, "/etc/resolv.conf")
	var packets net.PacketConn = s.UDP
	if s.steered != nil {
		packets = s.steered
	}
	self := packets.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	s.names.path, s.names.log = filepath.Join(s.RunDir, FileName), s.Log
	s.forward.upstream.path, s.forward.upstream.self, s.forward.upstream.port = s.ResolvConf, self, cmp.Or(s.upstreamPort, port)
	udp := &dns.Server{PacketConn: packets, Handler: s, UDPSize: maxUDPSize, ReadTimeout: 24 * time.Hour} // it wakes up at each timeout
	tcp := &dns.Server{Listener: s.TCP, Handler: s}
	ended := make(chan error, 2)
	go func() { ended <- udp.ActivateAndServe() }()
	go func() { ended <- tcp.ActivateAndServe() }()
	var err error
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	late, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	_, _ = udp.ShutdownContext(late), tcp.ShutdownContext(late)
	return err
}

// ServeDNS implements dns.Handler.
func (s *Server) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	network := w.RemoteAddr().Network()
	from, _ := netip.ParseAddrPort(w.RemoteAddr().String())
	m := s.answer(r, network, s.clientAt(from.Addr().Unmap()))
	truncate(m, r, network)
	if err := w.WriteMsg(m); err != nil && !errors.Is(err, net.ErrClosed) {
		s.Log.V(1).Info("cannot send an answer", "to", w.RemoteAddr().String(), "cause", err.Error())
	}
}

func (s *Server) answer(r *dns.Msg, network string, from client) *dns.Msg {
	if code := checkEDNS(r); code != dns.RcodeSuccess {
		return failure(r, code)
	}
	q := r.Question[0]
	if q.Qclass == dns.ClassCHAOS {
		return cmp.Or(s.lookupReply(r, from.addr), s.statsReply(r))
	}
	if r.Opcode != dns.OpcodeQuery || q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR {
		return failure(r, dns.RcodeRefused)
	}
	t := s.names.current()
	if t == nil && (dns.IsSubDomain(zone, q.Name) || dns.IsSubDomain(clusterDomain, q.Name)) {
		s.counters.failed.Add(1) // after a reboot: the services are not known yet
		return failure(r, dns.RcodeServerFailure)
	}
	var own *dns.Msg
	var yield bool
	if t != nil {
		own, yield = t.answer(r, from)
	}
	if (own == nil || yield) && s.isInternal(from.addr) {
		return cmp.Or(own, failure(r, dns.RcodeServerFailure))
	}
	if (own == nil || yield) && s.mayLoop(from.addr) {
		return cmp.Or(own, failure(r, dns.RcodeRefused))
	}
	if own == nil || yield {
		upstream := s.forwarderOf(from, q.Name)
		if upstream == nil {
			return cmp.Or(own, failure(r, dns.RcodeRefused))
		}
		m, cached := upstream.resolve(r, network)
		if own == nil || m != nil && m.Rcode == dns.RcodeSuccess {
			if !upstream.asksTask { // the task may have got its egress during the query
				s.allowAnswer(from.addr, r, m)
			}
			return s.forwarded(r, m, cached)
		}
	}
	s.counters.services.Add(1)
	return own
}

// forwarded returns the answer m from upstream, or a failure if it is nil.
func (s *Server) forwarded(r, m *dns.Msg, cached bool) *dns.Msg {
	switch {
	case m == nil:
		s.counters.failed.Add(1)
		return failure(r, dns.RcodeServerFailure)
	case cached:
		s.counters.cached.Add(1)
	default:
		s.counters.forwarded.Add(1)
	}
	m.Id, m.Question, m.RecursionDesired = r.Id, r.Question, r.RecursionDesired
	return m
}

// checkEDNS returns an error code for questions that RFC 6891 requires to be refused: those of another version than 0 (section 6.1.3), and with more
// than one OPT record (6.1.1).
func checkEDNS(r *dns.Msg) int {
	found := 0
	for _, rr := range r.Extra {
		if rr.Header().Rrtype == dns.TypeOPT {
			found++
		}
	}
	switch opt := r.IsEdns0(); {
	case found > 1:
		return dns.RcodeFormatError
	case opt != nil && opt.Version() != 0:
		return dns.RcodeBadVers
	}
	return dns.RcodeSuccess
}

func failure(r *dns.Msg, code int) *dns.Msg {
	m := new(dns.Msg).SetRcode(r, code)
	m.RecursionAvailable = true
	return m
}

// truncate truncates an answer to the size that the client accepts. The client then asks again by TCP.
func truncate(m, r *dns.Msg, network string) {
	size := dns.MinMsgSize
	if opt := r.IsEdns0(); opt != nil {
		size = int(opt.UDPSize())
		m.SetEdns0(maxUDPSize, opt.Do())
	}
	if network == "tcp" {
		size = dns.MaxMsgSize
	}
	m.Truncate(size)
}
