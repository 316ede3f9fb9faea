package fake

import (
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/floating/election"
)

// LAN is a local network in memory on which machines run the real elections for floating addresses. It is for one goroutine.
type LAN struct {
	Now func() time.Time
	// At calls a function at a time.
	At func(time.Time, func())
	// Delay returns how long a packet takes, and false if it is lost.
	Delay func() (time.Duration, bool)

	Ports []*Port
}

// Port is a machine on a LAN. It implements host.FloatingAddresses.
type Port struct {
	MAC      election.MAC
	Segment  int        // ports hear only those of their segment
	Deaf     bool       // it sends, but receives nothing
	Static   netip.Addr // an address that it has without an election
	OnChange func()     // may be nil
	// Second, unless it is zero, is another link to the same network. The kernel answers there, too, but elections do not listen.
	Second election.MAC
	// Cache has the last announcement that the machine has heard for each address.
	Cache map[netip.Addr]election.MAC

	lan        *LAN
	expires    map[netip.Addr]time.Time // the addresses in its kernel
	candidates []*candidate
}

// Add connects a machine.
func (l *LAN) Add() *Port {
	n := len(l.Ports) + 1
	p := &Port{lan: l, MAC: election.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)}, expires: map[netip.Addr]time.Time{}, Cache: map[netip.Addr]election.MAC{}}
	l.Ports = append(l.Ports, p)
	return p
}

// Holders returns the machines that answer for an address.
func (l *LAN) Holders(address netip.Addr) []*Port {
	return slices.DeleteFunc(slices.Clone(l.Ports), func(p *Port) bool { return !p.Has(address) })
}

// Has reports whether the machine answers for an address.
func (p *Port) Has(address netip.Addr) bool {
	return address == p.Static || p.expires[address].After(p.lan.Now())
}

// Runs reports whether the machine takes part in the election for an address.
func (p *Port) Runs(address netip.Addr) bool { return p.candidate(address) != nil }

// Kill ends warren. The kernel keeps its addresses until they expire.
func (p *Port) Kill() { p.candidates = nil }

// PowerOff ends warren and the kernel.
func (p *Port) PowerOff() {
	p.Kill()
	clear(p.expires)
}

// SetFloating implements host.FloatingAddresses.
func (p *Port) SetFloating(want []host.FloatingAddress) (states []host.FloatingState) {
	now := p.lan.Now()
	p.candidates = slices.DeleteFunc(p.candidates, func(c *candidate) bool {
		gone := !slices.ContainsFunc(want, func(w host.FloatingAddress) bool { return w.Address == c.address })
		if gone {
			c.election.Resign(now)
		}
		return gone
	})
	for address := range p.expires {
		if !slices.ContainsFunc(want, func(w host.FloatingAddress) bool { return w.Address == address }) {
			delete(p.expires, address)
		}
	}
	for _, w := range want {
		c := p.candidate(w.Address)
		if c == nil {
			c = &candidate{port: p, address: w.Address}
			if c.election = election.New(c, p.MAC, w.Address, now); p.Has(w.Address) {
				c.election.Adopt(now)
			}
			p.candidates = append(p.candidates, c)
		}
		c.election.SetLastResort(now, w.LastResort)
		c.schedule()
		states = append(states, c.state())
	}
	return states
}

func (p *Port) candidate(address netip.Addr) *candidate {
	for _, c := range p.candidates {
		if c.address == address {
			return c
		}
	}
	return nil
}

func (p *Port) send(from election.MAC, address netip.Addr, packet election.Packet) {
	var none election.MAC
	for _, to := range p.lan.Ports {
		if to == p || to.Segment != p.Segment || to.Deaf {
			continue
		}
		for _, link := range [...]election.MAC{to.MAC, to.Second} {
			if link == none || packet.Peer != link && packet.Peer != none {
				continue
			}
			if d, ok := p.lan.Delay(); ok {
				p.lan.At(p.lan.Now().Add(d), func() { to.receive(link, address, election.Packet{Kind: packet.Kind, Peer: from}) })
			}
		}
	}
}

func (p *Port) receive(link election.MAC, address netip.Addr, packet election.Packet) {
	switch {
	case packet.Kind == election.Announcement:
		p.Cache[address] = packet.Peer
	case packet.Kind != election.Reply && p.Has(address):
		p.send(link, address, election.Packet{Kind: election.Reply, Peer: packet.Peer})
	}
	if c := p.candidate(address); c != nil && link == p.MAC {
		c.step(func() { c.election.Receive(p.lan.Now(), packet) })
	}
}

// candidate is the link of one election.
type candidate struct {
	port     *Port
	address  netip.Addr
	election *election.Election
	wakes    time.Time
}

func (c *candidate) state() host.FloatingState {
	return host.FloatingState{Holding: c.election.Holding(), Link: "eth0", MAC: c.port.MAC.String(), Answering: c.election.Answering().String()}
}

func (c *candidate) step(f func()) {
	holding, answering := c.election.Holding(), c.election.Answering()
	f()
	c.schedule()
	if c.port.OnChange != nil && (holding != c.election.Holding() || answering != c.election.Answering()) {
		c.port.OnChange()
	}
}

func (c *candidate) schedule() {
	if due := c.election.Due(); !due.Equal(c.wakes) {
		c.wakes = due
		c.port.lan.At(due, func() {
			if c.port.candidate(c.address) == c {
				c.step(func() { c.election.Tick(c.port.lan.Now()) })
			}
		})
	}
}

// Send implements election.Link.
func (c *candidate) Send(p election.Packet) { c.port.send(c.port.MAC, c.address, p) }

// Hold implements election.Link.
func (c *candidate) Hold() { c.port.expires[c.address] = c.port.lan.Now().Add(election.Lifetime) }

// Release implements election.Link.
func (c *candidate) Release() { delete(c.port.expires, c.address) }
