package network

import (
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
)

// This file keeps a node that has lost its managers informed about the tasks of other nodes. It subscribes
// to their reports, and they send each change. hack/design/network.md#routing-by-outdated-information has the reasons.

// NeighboursInterval is the time between two calls of Tick.
const NeighboursInterval = 2 * time.Second

const (
	// maxAttempts is how often a message is sent without an answer.
	maxAttempts = 5
	// renewTicks is the time between two renewals beyond the local network, for all such nodes together.
	renewTicks = int(5 * time.Minute / NeighboursInterval)
	// adverseTicks is the same for the nodes whose reports keep requests away.
	adverseTicks = int(30 * time.Second / NeighboursInterval)
)

// Path is how the mesh reaches a node.
type Path int

// The values of Path.
const (
	Remote Path = iota // through a router, so that traffic may be metered
	Local
	Silent
)

// Neighbours is one node's part of the protocol, and implements host.Neighbours. It has no clock, socket or lock, so
// that the simulation runs it as it is.
type Neighbours struct {
	Send func(to netip.Addr, message []byte)
	// OnChange is called when the reports of other nodes have changed.
	OnChange func()

	report       []byte // of this node; nil while it is unknown
	digest       string
	peers        []*peer
	disconnected bool
	ticks        int
}

type peer struct {
	host.Neighbour
	subscription subscription
	subscriber   *subscriber // nil unless it wants the reports of this node
}

// subscription is what this node gets from a peer.
type subscription struct {
	report    host.NodeReport
	digest    string // "" without a report
	mostTasks int    // in any report so far
	answered  bool   // the last attempt to subscribe was
	attempts  int    // since the last answer
	lastTick  int    // of an attempt
}

// isAdverse reports whether the report keeps requests away from a task.
func (s *subscription) isAdverse() bool {
	unready := slices.ContainsFunc(s.report.Tasks, func(t host.TaskReport) bool { return !t.Ready })
	return unready || s.report.Blocked || len(s.report.Tasks) < s.mostTasks
}

// isDue reports whether to subscribe to a node beyond the local network.
func (s *subscription) isDue(tick int) bool {
	pending := !s.answered && s.attempts < maxAttempts
	return pending || tick%renewTicks == 0 || tick%adverseTicks == 0 && s.isAdverse()
}

// subscriber is what a peer has got from this node.
type subscriber struct {
	digest   string
	attempts int // to deliver a newer report
}

// ExchangeReports implements host.Neighbours.
func (e *Neighbours) ExchangeReports(own *host.NodeReport, others []host.Neighbour) map[string]host.NodeReport {
	e.setPeers(others)
	if own != nil {
		e.setReport(encodeReport(*own))
	}
	reports := map[string]host.NodeReport{}
	for _, p := range e.peers {
		if p.subscription.digest != "" {
			reports[p.Name] = p.subscription.report
		}
	}
	return reports
}

func (e *Neighbours) setPeers(others []host.Neighbour) {
	if slices.EqualFunc(e.peers, others, func(p *peer, n host.Neighbour) bool { return p.Neighbour == n }) {
		return
	}
	peers := make([]*peer, len(others))
	for i, n := range others {
		p := e.peerAt(n.Address)
		if p == nil || p.Name != n.Name {
			p = &peer{}
		}
		if n.Doubtful && !p.Doubtful {
			e.Send(n.Address, []byte{typePing})
		}
		p.Neighbour = n
		peers[i] = p
	}
	e.peers = peers
}

func (e *Neighbours) peerAt(address netip.Addr) *peer {
	for _, p := range e.peers {
		if p.Address == address {
			return p
		}
	}
	return nil
}

func (e *Neighbours) setReport(report []byte) {
	if slices.Equal(report, e.report) {
		return
	}
	e.report, e.digest = report, digestOf(report)
	for _, p := range e.peers {
		if p.subscriber != nil && p.subscriber.attempts == 0 { // otherwise it follows the acknowledgement
			e.deliver(p)
		}
	}
}

// deliver sends the report to a subscriber that lacks it. One that has its managers back stops acknowledging.
func (e *Neighbours) deliver(p *peer) {
	switch s := p.subscriber; {
	case s == nil || e.report == nil || s.digest == e.digest:
	case s.attempts == maxAttempts:
		p.subscriber = nil
	default:
		s.attempts++
		s.digest = "" // unknown until it is acknowledged
		e.Send(p.Address, e.report)
	}
}

func (e *Neighbours) subscribe(p *peer) {
	s := &p.subscription
	s.attempts = min(s.attempts+1, maxAttempts)
	s.answered, s.lastTick = false, e.ticks
	e.Send(p.Address, append([]byte{typeSubscribe}, s.digest...))
}

// Tick subscribes while the node is disconnected, and repeats what was lost.
func (e *Neighbours) Tick(disconnected bool, pathTo func(node string) Path) {
	e.ticks++
	if e.disconnected && !disconnected {
		for _, p := range e.peers {
			p.subscription = subscription{}
		}
		e.OnChange()
	}
	e.disconnected = disconnected
	var due []*peer
	for _, p := range e.peers {
		if !disconnected && p.subscriber == nil {
			continue
		}
		s, path := &p.subscription, pathTo(p.Name)
		if path == Silent {
			s.answered, s.attempts = false, 0 // it may come back without its subscribers
			continue
		}
		if s.attempts == maxAttempts && s.digest != "" { // warren has stopped there, and the tasks go on without it
			*s = subscription{attempts: maxAttempts, lastTick: s.lastTick}
			e.OnChange()
		}
		e.deliver(p)
		switch {
		case !disconnected:
		case path == Local: // this also lets the mesh notice a dead node before requests do
			e.subscribe(p)
		case s.isDue(e.ticks):
			due = append(due, p)
		}
	}
	if len(due) > 0 { // one at a time, so that a short outage does not open the tunnels to all sites
		e.subscribe(slices.MinFunc(due, func(a, b *peer) int { return a.subscription.lastTick - b.subscription.lastTick }))
	}
}

// Receive handles a message from an address in the mesh.
func (e *Neighbours) Receive(from netip.Addr, message []byte) {
	p := e.peerAt(from)
	if p == nil || len(message) == 0 {
		return
	}
	switch message[0] {
	case typeSubscribe:
		p.subscriber = &subscriber{digest: string(message[1:])}
		if p.subscriber.digest == "" && p.subscription.digest != "" {
			e.subscribe(p) // it may have restarted, and forgotten its subscribers
		}
		if e.report != nil && p.subscriber.digest == e.digest {
			e.Send(p.Address, []byte{typeUnchanged})
		}
		e.deliver(p)
	case typeAck:
		p.subscriber = &subscriber{digest: string(message[1:])}
		e.deliver(p)
	case typeUnchanged:
		if s := &p.subscription; s.digest != "" {
			s.answered, s.attempts = true, 0
		}
	case typeReport:
		e.receiveReport(p, message)
	}
}

func (e *Neighbours) receiveReport(p *peer, message []byte) {
	report, ok := decodeReport(message)
	if !ok || !e.disconnected {
		return
	}
	before := p.subscription
	p.subscription = subscription{report: report, digest: digestOf(message), answered: true, lastTick: e.ticks,
		mostTasks: max(before.mostTasks, len(report.Tasks))}
	e.Send(p.Address, append([]byte{typeAck}, p.subscription.digest...))
	if p.subscription.digest != before.digest {
		e.OnChange()
	}
}
