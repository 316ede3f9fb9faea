// Package election decides which machine of a local network holds a floating address, by ARP alone. It is a state machine without a
// clock or a socket, so that tests and the simulation run it as it is. hack/design/network.md#floating-addresses has the reasons.
package election

import (
	"bytes"
	"cmp"
	"hash/fnv"
	"maps"
	"net"
	"net/netip"
	"time"
)

// MAC is a hardware address.
type MAC [6]byte

// String returns the usual notation, or "" for the zero MAC.
func (m MAC) String() string {
	if m == (MAC{}) {
		return ""
	}
	return net.HardwareAddr(m[:]).String()
}

// Kind is a use of ARP. The kernel of a machine that has the address answers each Query, Probe and Offer with a Reply.
type Kind int

// The kinds of packets.
const (
	Query        Kind = iota // a request, as any client sends it
	Probe                    // a request to all without a sender address (RFC 5227): the sender holds the address, or is about to
	Offer                    // a probe to one machine. To the holder: "I can take over". From the holder: "take over"
	Announcement             // gratuitous ARP, which updates the caches of clients
	Reply
)

// Packet is an ARP packet about the address.
type Packet struct {
	Kind Kind
	// Peer is the sender of a packet that was received, and the receiver of one to be sent. The zero MAC stands for all.
	Peer MAC
}

// Link is the network interface of a machine.
type Link interface {
	Send(Packet)
	// Hold assigns the address for Lifetime from now, and Release removes it.
	Hold()
	Release()
}

// Lifetime is how long a machine keeps the address after its election has stopped running.
const Lifetime = 30 * time.Second

const (
	renewInterval    = 5 * time.Second
	askInterval      = 250 * time.Millisecond // of a standby
	probeInterval    = 100 * time.Millisecond
	checkInterval    = time.Second      // at which the holder looks for another
	announceInterval = 10 * time.Second // repairs caches that have missed a move
	offerLifetime    = 3 * askInterval
	// conflictTimeout is how long the winner of a conflict waits for the other machine to give up. One that does not is no candidate.
	conflictTimeout = time.Second

	// Silence is counted in packets, not in time: a process that has stood still has not asked.
	maxMisses           = 4
	maxMissesLastResort = 7 // so that others have probed and taken the address by then
	claimProbes         = 3
	conflictProbes      = 2
	announcements       = 3
)

// Election is the part of one machine in the election for one address. The caller calls Tick when it is Due.
type Election struct {
	link       Link
	self       MAC
	address    netip.Addr
	lastResort bool
	due        time.Time

	// One of the two is in use.
	standby standby
	holder  *holder
}

type standby struct {
	answering MAC
	// prober has sent the last Probe, and is asked next. Linux answers on all its links to a network, but the holder hears offers
	// only on the one from which it probes.
	prober         MAC
	misses, probes int // queries and probes without a reply
}

type holder struct {
	renewed, announced time.Time
	predecessor        MAC // has handed the address over, and its last Reply may still be on the way
	successor          MAC
	offered            time.Time // when the successor last did
	conflict           time.Time // since when another machine answers, too
	probes             int       // that have to go unanswered before the next announcement
	announcements      int       // still to be sent

	offers map[MAC]time.Time // the last one of each machine
}

// confirmOffer records an offer, and reports whether it follows another at the pace of a standby. Switches that track
// devices send the same packet, but seconds apart or in a burst.
func (h *holder) confirmOffer(now time.Time, from MAC) bool {
	if h.offers == nil {
		h.offers = map[MAC]time.Time{}
	}
	maps.DeleteFunc(h.offers, func(_ MAC, at time.Time) bool { return now.Sub(at) >= offerLifetime })
	last, repeated := h.offers[from]
	h.offers[from] = now
	return repeated && now.Sub(last) >= askInterval/2
}

// New returns the election of a machine that stands by.
func New(link Link, self MAC, address netip.Addr, now time.Time) *Election {
	return &Election{link: link, self: self, address: address, due: now}
}

// Adopt continues with an address that the machine still has from an earlier process.
func (e *Election) Adopt(now time.Time) {
	e.link.Hold()
	e.holder, e.due = &holder{renewed: now, probes: conflictProbes}, now
}

// Resume makes a holder that has stood still follow the kernel, since another process may have kept the address or
// handed it over. assigned reports whether the machine has the address, and is called only after a missed renewal.
func (e *Election) Resume(now time.Time, assigned func() bool) {
	switch {
	case e.holder == nil || now.Sub(e.holder.renewed) < 2*renewInterval:
	case assigned():
		e.Adopt(now)
	default:
		e.release(now, MAC{})
	}
}

// Due returns when Tick has to be called. Each method may change that.
func (e *Election) Due() time.Time { return e.due }

// Holding reports whether this machine holds the address.
func (e *Election) Holding() bool { return e.holder != nil }

// Answering returns the other machine that has last answered for the address, or the zero MAC.
func (e *Election) Answering() MAC { return e.standby.answering }

// SetLastResort sets whether the machine holds the address only if no other can.
func (e *Election) SetLastResort(now time.Time, on bool) {
	if e.lastResort = on; on && e.hasSuccessor(now) {
		e.Resign(now)
	}
}

// Resign gives the address up, and tells a standby to take it at once.
func (e *Election) Resign(now time.Time) {
	switch {
	case e.hasSuccessor(now):
		successor := e.holder.successor
		e.release(now, MAC{})
		e.link.Send(Packet{Offer, successor})
	case e.holder != nil:
		e.release(now, MAC{})
	}
}

func (e *Election) hasSuccessor(now time.Time) bool {
	return e.holder != nil && now.Sub(e.holder.offered) < offerLifetime
}

func (e *Election) take(now time.Time) {
	e.link.Hold()
	e.standby, e.holder = standby{}, &holder{renewed: now, announcements: announcements}
	e.tickHolder(now)
}

func (e *Election) release(now time.Time, to MAC) {
	e.link.Release()
	e.standby, e.holder, e.due = standby{answering: to}, nil, now.Add(askInterval)
}

// Tick does what is due.
func (e *Election) Tick(now time.Time) {
	switch {
	case now.Before(e.due):
	case e.holder == nil:
		e.tickStandby(now)
	case now.Sub(e.holder.renewed) >= Lifetime: // the process has stood still, and the address has gone to another machine
		e.release(now, MAC{})
	default:
		e.tickHolder(now)
	}
}

func (e *Election) tickStandby(now time.Time) {
	s, limit, ask := &e.standby, maxMisses, Offer
	if e.lastResort {
		limit, ask = maxMissesLastResort, Query
	}
	switch {
	case s.misses == 0 && s.answering != MAC{}:
		e.link.Send(Packet{ask, cmp.Or(s.prober, s.answering)})
		s.prober, s.misses, e.due = MAC{}, 1, now.Add(askInterval)
	case s.misses < limit:
		e.link.Send(Packet{Kind: Query})
		s.misses, e.due = s.misses+1, now.Add(askInterval)
	case s.probes < claimProbes:
		e.link.Send(Packet{Kind: Probe})
		s.probes, e.due = s.probes+1, now.Add(probeInterval)
	default:
		e.take(now)
	}
}

func (e *Election) tickHolder(now time.Time) {
	h := e.holder
	if now.Sub(h.renewed) >= renewInterval {
		e.link.Hold()
		h.renewed = now
	}
	e.link.Send(Packet{Kind: Probe})
	if h.probes > 0 {
		h.probes, h.announcements, e.due = h.probes-1, announcements, now.Add(probeInterval)
		return
	}
	if h.announcements > 0 || now.Sub(h.announced) >= announceInterval {
		e.link.Send(Packet{Kind: Announcement})
		h.announcements, h.announced, h.conflict = max(h.announcements-1, 0), now, time.Time{}
	}
	if e.due = now.Add(checkInterval); h.announcements > 0 {
		e.due = now.Add(askInterval)
	}
}

// Receive handles a packet from another machine.
func (e *Election) Receive(now time.Time, p Packet) {
	if e.holder != nil {
		e.receiveHolder(now, p)
		return
	}
	switch s := &e.standby; {
	case p.Kind == Reply && s.misses > 0:
		s.answering, s.misses, s.probes = p.Peer, 0, 0
	case p.Kind == Offer && p.Peer == s.answering:
		e.take(now)
		e.holder.predecessor = p.Peer
	case p.Kind == Announcement:
		s.probes = 0
	case p.Kind == Probe:
		if s.prober = p.Peer; !e.beats(p.Peer) {
			s.probes = 0
		}
	}
}

// receiveHolder gives up only after a Reply. All else may come from a machine that hears nothing, and so serves nobody.
func (e *Election) receiveHolder(now time.Time, p Packet) {
	h := e.holder
	switch p.Kind {
	case Query:
		return
	case Offer:
		if h.confirmOffer(now, p.Peer) {
			h.successor, h.offered = p.Peer, now
			e.SetLastResort(now, e.lastResort)
		}
		return
	case Reply:
		if p.Peer == h.predecessor {
			h.predecessor = MAC{}
		} else if h.conflict = cmp.Or(h.conflict, now); !e.beats(p.Peer) || now.Sub(h.conflict) >= conflictTimeout {
			e.release(now, p.Peer)
			return
		}
	case Probe, Announcement:
		if h.probes > 0 {
			return
		}
	}
	// Clients may have heard the other machine. They are called back once it is certain that it does not answer.
	if h.probes = conflictProbes; e.due.After(now.Add(probeInterval)) {
		e.due = now.Add(probeInterval)
	}
}

// beats reports whether this machine wins against another. The order differs from address to address, which spreads them.
func (e *Election) beats(other MAC) bool {
	score := func(m MAC) uint64 {
		h := fnv.New64a()
		h.Write(e.address.AsSlice())
		h.Write(m[:])
		return h.Sum64()
	}
	return cmp.Or(cmp.Compare(score(e.self), score(other)), bytes.Compare(e.self[:], other[:])) > 0
}
