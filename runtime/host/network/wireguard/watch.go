package wireguard

import (
	"errors"
	"net/netip"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	// pollInterval is how often the counters of the devices are read while no reply is expected, since nothing reports when they grow.
	// fullPollInterval is how often those of each peer are read, even if none has grown: a router may have changed the endpoint of a peer that
	// only keeps its tunnel open.
	pollInterval     = 2 * time.Second
	fullPollInterval = 20 * time.Second
	probeInterval    = 500 * time.Millisecond // while a reply is expected
	// relayProbeInterval is how often a node behind the relay is probed while packets go there, since its counters do not distinguish nodes.
	relayProbeInterval = 5 * time.Second
)

// Sizes of WireGuard's messages that do not show whether the other side hears.
const (
	emptyMessage = 32  // keeps a tunnel open, and is not answered
	firstMessage = 148 // of a handshake
)

// isData reports whether a number of bytes is more than a handshake and keepalives. Data is padded to a multiple of 16, and handshakes are not.
func isData(bytes int64) bool {
	return bytes > firstMessage+2*emptyMessage || bytes > emptyMessage && bytes%16 == 0
}

// counters are what the devices have carried.
type counters struct {
	packets [2]uint64 // by device, at the last look
	readAt  time.Time // when the counters of all peers were last read
	total   traffic   // since this process started
}

// run checks the peers until Close.
func (m *Mesh) run() {
	for wait := time.Duration(0); ; {
		select {
		case <-m.ctx.Done():
			return
		case <-m.wake:
		case <-time.After(wait):
		}
		wait = m.check(time.Now())
	}
}

// check checks all peers once, and returns when to do so again.
func (m *Mesh) check(now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.up {
		return time.Hour // SetMesh wakes us
	}
	if !m.readCounters(now) {
		m.config.Log.Info("the devices of the mesh are gone; creating them again")
		if err := m.apply(m.ctx); err != nil {
			m.config.Log.Error(err, "cannot restore the mesh, trying again")
		}
	}
	m.tryTime = 0
	m.unmute(now)
	m.watchRelay(now)
	m.takeTurn(now)
	busy, changed := m.rotateKey(now), false
	busy = m.checkHandshakes(now) || busy
	for _, w := range m.want.Peers {
		if p := m.peers[w.Name]; p != nil {
			moved, waits := m.checkPeer(p, now)
			changed, busy = changed || moved, busy || waits
		}
	}
	if changed {
		if err := errors.Join(m.devices.setRoutes(m.topology, m.mtu), m.configure(direct)); err != nil {
			m.config.Log.Error(err, "cannot change the paths to other nodes")
		}
	}
	m.publish()
	switch {
	case !m.rotation.switchingAt.IsZero() && len(m.rotation.keys.all) > 1:
		return switchDelay
	case busy:
		return probeInterval
	}
	return pollInterval
}

// checkPeer reports whether the path to a peer has changed, and whether replies are outstanding.
func (m *Mesh) checkPeer(p *peer, now time.Time) (changed, busy bool) {
	silent := p.silent
	if changed = p.choosePath(now); changed {
		m.config.Log.V(1).Info("the path to a node has changed", "node", p.want.Name, "relayed", p.relayed, "silent", p.silent)
	}
	if silent != p.silent {
		m.noteSilence(p, now)
		m.wake.send()
	}
	changed = m.updateIdle(p, now) || changed
	busy = m.probePeer(p, now)
	m.testRelay(p, now)
	m.probePreferred(p, now)
	measured, waits := m.measurePMTU(p, now)
	m.confirmNextKey(p, now)
	return changed || measured, busy || waits
}

// readCounters reads what each peer has sent and received, if the devices have carried anything. It returns false if the devices do not exist.
func (m *Mesh) readCounters(now time.Time) bool {
	c := &m.counters
	all := now.Sub(c.readAt) >= fullPollInterval
	if all {
		c.readAt = now
	}
	for which := range 2 {
		l, err := m.devices.links.LinkByName(m.devices.name(which))
		if err != nil {
			return netif.IgnoreGone(err) != nil
		}
		packets := uint64(0)
		if s := l.Attrs().Statistics; s != nil {
			packets = s.RxPackets + s.TxPackets
		}
		carried := packets - c.packets[which]
		c.packets[which] = packets
		if carried == 0 && !all {
			continue
		}
		d, err := m.devices.get(which)
		if err != nil {
			m.config.Log.Error(err, "cannot read a device of the mesh", "device", m.devices.name(which))
			continue
		}
		m.updateTraffic(which, d.Peers, carried > 0, now)
	}
	return true
}

// updateTraffic notes which peers were heard, and expects a reply from those that were sent something and have not answered. Without data, that was
// a handshake or empty messages. The latter must not count: the probe that follows causes further ones, and two nodes would never fall silent.
func (m *Mesh) updateTraffic(which int, all []wgtypes.Peer, data bool, now time.Time) {
	byKey := map[wgtypes.Key]wgtypes.Peer{}
	for _, x := range all {
		byKey[x.PublicKey] = x
	}
	for _, p := range m.peers {
		x, ok := byKey[p.key]
		if !ok {
			continue
		}
		w := &p.paths[which]
		if x.ReceiveBytes < w.last.received || x.TransmitBytes < w.last.sent { // the peer was recreated
			w.last = traffic{}
		}
		moved := traffic{x.ReceiveBytes - w.last.received, x.TransmitBytes - w.last.sent}
		first := w.last == traffic{} && w.answered.IsZero() // traffic from before this process started shows nothing
		w.last = traffic{x.ReceiveBytes, x.TransmitBytes}
		if p.traffic.add(moved); w.seen {
			m.counters.total.add(moved)
		}
		w.seen = true
		if moved.received > 0 {
			w.received = now
		}
		if data && isData(moved.sent) {
			p.pmtus[which].sent += moved.sent
		}
		if which == direct {
			p.locate(x)
			if data && isData(moved.received) || data && isData(moved.sent) && !p.idle {
				p.active = now
			}
		}
		switch {
		case first && which == direct && !p.relayed && !x.LastHandshakeTime.IsZero():
			// An earlier process has opened this tunnel. It gets the full timeout, counted from the probe that follows.
			p.noteReply(direct, now)
			w.expectReply(now)
		case first:
			w.expectReply(now)
		case moved.received > 0 && moved.received%firstMessage != 0:
			if p.noteTraffic(which, now); p.noEcho && isData(moved.received) {
				m.probe(p, which, pingText, 0) // perhaps it answers echoes now
			}
		case data && moved.sent > emptyMessage || moved.sent%emptyMessage != 0:
			w.expectReply(now)
		}
	}
}

// locate notes the endpoint of a peer.
func (p *peer) locate(x wgtypes.Peer) {
	p.tried = endpointOf(x)
	if x.LastHandshakeTime.IsZero() {
		return
	}
	if p.handshake = x.LastHandshakeTime; p.endpoint != p.tried {
		p.endpoint, p.pmtus[direct] = p.tried, pmtu{found: p.pmtus[direct].found} // another path may have a smaller MTU
	}
}

// probePeer probes a peer again whose reply is outstanding, and tries other endpoints of one that is not reached directly.
func (m *Mesh) probePeer(p *peer, now time.Time) (busy bool) {
	d, r := &p.paths[direct], &p.paths[relay]
	m.tryDirect(p, now)
	if p.calling = p.calling && !r.asked.IsZero(); p.calling && r.waitingFor(now) >= pathTimeout {
		m.resetRelayPeer(p)
	}
	waiting := d.waitingFor(now)
	switch {
	case waiting >= relayAfter && waiting < p.timeout() && now.Sub(r.answered) > relayAfter:
		r.expectReply(now)
	case d.asked.IsZero() && !p.relayed && !p.calling:
		r.asked = time.Time{} // no longer needed
	}
	for which := range p.paths {
		if w := &p.paths[which]; !w.asked.IsZero() && (w.waitingFor(now) < p.timeout() || which == direct && p.trying(now)) {
			if busy = true; now.Sub(w.probed) >= probeInterval { // each reply of another peer may cause a look
				w.probed = now
				m.probe(p, which, pingText, 0)
			}
		}
	}
	return busy
}

// resetPeer removes a peer from a device and adds it again, which makes the device forget all it knew about the peer.
func (m *Mesh) resetPeer(p *peer, which int, c wgtypes.PeerConfig) {
	for _, step := range []wgtypes.PeerConfig{{PublicKey: p.key, Remove: true}, c} {
		if err := m.devices.configure(which, wgtypes.Config{Peers: []wgtypes.PeerConfig{step}}); err != nil {
			m.config.Log.Error(err, "cannot probe a node at its endpoint", "node", p.want.Name, "endpoint", c.Endpoint.String())
		}
	}
	p.paths[which].last, p.paths[which].probed = traffic{}, time.Time{}
	p.paths[which].reset = time.Now()
}

// measurePMTU probes how large packets on the current path may be. It reports whether that has changed, and whether replies are outstanding.
func (m *Mesh) measurePMTU(p *peer, now time.Time) (changed, waits bool) {
	which := p.way()
	s := &p.pmtus[which]
	if !p.alive(which, now) || p.idle || p.noEcho || !s.due(now) {
		return false, false
	}
	was, first := s.found, p
	if by := m.peers[m.want.Relay]; which == relay && by != nil {
		first = by
	}
	for _, n := range s.next(now, m.devices.largestPacket(first.endpoint.Addr(), m.mtu)) {
		m.probe(p, which, pingText, n)
	}
	return was != s.found, s.state != settled
}

// probe sends a probe by a device.
func (m *Mesh) probe(p *peer, which int, text string, size int) {
	l, err := m.devices.links.LinkByName(m.devices.name(which))
	if err == nil {
		err = m.prober.send(probe{peer: p.want.Name, which: which, size: size}, l.Attrs().Index, m.want.Address, p.want.Address, text)
	}
	if err != nil {
		m.config.Log.V(1).Info("cannot probe a node", "node", p.want.Name, "cause", err.Error())
	}
}

// handleReply handles the reply to a probe.
func (m *Mesh) handleReply(a probeReply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[a.peer]
	if p == nil || !m.up {
		return
	}
	if a.which == outsideTunnels {
		m.moveToPreferred(p, time.Now())
		return
	}
	if a.at.Before(p.paths[a.which].reset) { // the tunnel that carried the probe is gone
		return
	}
	if a.size > 0 {
		p.pmtus[a.which].largest = max(p.pmtus[a.which].largest, a.size)
		p.rtt = a.rtt // the first reply had to wait for the tunnel, this one did not
		return
	}
	now := time.Now()
	first := !p.alive(a.which, now)
	p.noEcho = false
	p.noteReply(a.which, now)
	if a.which == direct || !p.alive(direct, now) {
		p.rtt = a.rtt
	}
	p.relayWorks = p.relayWorks || a.which == relay && !m.relayLost
	if first {
		m.wake.send()
	}
}

// handleProbe handles a probe by another node, which the kernel has answered already.
func (m *Mesh) handleProbe(by netip.Addr, text string, link int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil || !m.up {
		return
	}
	now, relayed := time.Now(), false
	if l, err := m.devices.links.LinkByIndex(link); err == nil {
		relayed = l.Attrs().Name == m.devices.name(relay)
	}
	for name, p := range m.peers {
		switch {
		case p.want.Address != by:
		case strings.HasPrefix(text, keyQueryText):
			if p.hasKey(strings.TrimPrefix(text, keyQueryText)) {
				m.probe(p, p.current(), keyReadyText, 0)
			}
		case text == keyReadyText:
			p.ready = true
			m.wake.send()
		case text == keySwitchText:
			m.work.Go(func() { m.awaitKeySwitch(name) })
		case text == tryDirectText && !p.alive(direct, now):
			p.invite(now)
			m.wake.send()
		case relayed && !p.relayed: // the other end doubts the direct path, so test it
			p.testDirect(now)
			m.wake.send()
		case !relayed && !p.alive(direct, now): // the other end has found a direct path
			m.probe(p, direct, pingText, 0)
			m.wake.send()
		}
	}
}
