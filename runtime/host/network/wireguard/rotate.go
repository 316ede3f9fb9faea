package wireguard

import (
	"errors"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// A node replaces its key in four steps, so that its tunnels are never interrupted:
//
//  1. It generates the next key and announces it. The present one stays in use.
//  2. The others add the next key beside the present one, and confirm that (keyReadyText). One that has no tunnel
//     to keep takes the next key at once, and confirms when it is asked (keyQueryText).
//  3. When all live nodes have confirmed, it tells them that it switches to the next key (keySwitchText), and does so.
//  4. They see the first packet that was sent with the next key, and send with that from then on.

const (
	// readyTimeout is how long a node waits for a live one that does not confirm, as while its warren is stopped.
	readyTimeout = 10 * time.Minute
	// switchDelay is the time from the announcement of the switch to the switch, and switchTimeout how long the others poll for it.
	switchDelay   = 100 * time.Millisecond
	switchTimeout = 5 * time.Second
	switchPoll    = time.Millisecond
)

// rotation is the replacement of this node's key.
type rotation struct {
	keys        keys
	announcedAt time.Time // when the others knew the next key
	askedAt     time.Time // when those that had not confirmed it were last asked
	switchingAt time.Time // when they were told about the switch
}

// rotateKey takes the next step of the replacement. It reports whether another one follows soon.
func (m *Mesh) rotateKey(now time.Time) bool {
	r := &m.rotation
	if len(r.keys.all) == 1 {
		if age := now.Sub(r.keys.made).Abs(); m.config.KeyAge > 0 && age > m.config.KeyAge { // a time in the future is from a wrong clock
			m.announceKey()
		}
		return false
	}
	if m.want.Known != r.keys.announced().PublicKey().String() {
		return false // the others do not know it yet
	}
	switch {
	case r.announcedAt.IsZero():
		r.announcedAt, r.askedAt = now, now
	case !r.switchingAt.IsZero() && now.Sub(r.switchingAt) >= switchDelay:
		m.switchKey()
		return true
	case !r.switchingAt.IsZero():
		return true
	}
	if now.Sub(r.announcedAt) < readyTimeout && m.awaitConfirmations(now) {
		return false
	}
	r.switchingAt = now
	for _, p := range m.peers {
		m.probe(p, p.current(), keySwitchText, 0)
	}
	return true
}

// awaitConfirmations reports whether a live peer has not confirmed the next key. It asks those, less and less often.
func (m *Mesh) awaitConfirmations(now time.Time) (waiting bool) {
	r := &m.rotation
	due := now.Sub(r.askedAt) >= max(probeInterval, r.askedAt.Sub(r.announcedAt)/2)
	for _, p := range m.peers {
		if p.ready || p.silent {
			continue
		}
		waiting = true
		if due {
			r.askedAt = now
			m.probe(p, p.current(), keyQueryText+m.want.Known, 0)
		}
	}
	return waiting
}

// hasKey reports whether this node accepts a public key from the peer.
func (p *peer) hasKey(key string) bool { return key == p.key.String() || key == p.nextKey.String() }

func (m *Mesh) announceKey() {
	next, err := wgtypes.GeneratePrivateKey()
	if err == nil {
		m.rotation.keys, err = m.rotation.keys.save(m.rotation.keys.current(), next)
	}
	if err != nil {
		m.config.Log.Error(err, "cannot replace the key of the mesh")
		m.rotation.keys.made = time.Now() // tried again after another KeyAge
		return
	}
	m.rotation.announcedAt, m.rotation.switchingAt = time.Time{}, time.Time{}
	for _, p := range m.peers {
		p.ready = false
	}
	m.config.Log.Info("replacing the key of the mesh")
}

// switchKey makes this node use its next key.
func (m *Mesh) switchKey() {
	keys, err := m.rotation.keys.save(m.rotation.keys.announced())
	if err != nil {
		m.config.Log.Error(err, "cannot replace the key of the mesh, trying again")
		return
	}
	m.rotation.keys = keys
	if err := errors.Join(m.configure(direct), m.configure(relay)); err != nil {
		m.config.Log.Error(err, "cannot use the new key of the mesh, trying again")
	}
	for _, p := range m.peers { // the first packets with it
		m.probe(p, direct, pingText, 0)
		m.probe(p, relay, pingText, 0)
	}
	m.config.Log.Info("replaced the key of the mesh")
}

// addNextKey accepts the next key of a peer beside the present one, for as long as that works.
func (p *peer) addNextKey(next wgtypes.Key, now time.Time) {
	if p.alive(direct, now) || p.alive(relay, now) {
		p.nextKey, p.nextKeyAt, p.confirmedAt = next, now, now
	} else {
		p.switchKey(next)
	}
}

// confirmNextKey tells a peer that its next key is known here, less and less often, until the peer uses it.
func (m *Mesh) confirmNextKey(p *peer, now time.Time) {
	switch {
	case p.nextKey == wgtypes.Key{} || m.detectKeySwitch(p):
	case !p.alive(direct, now) && !p.alive(relay, now), p.current() == relay && now.Sub(p.nextKeyAt) > 2*readyTimeout: // it may have switched unnoticed
		m.followKeySwitch(p)
	case now.Sub(p.confirmedAt) >= p.confirmedAt.Sub(p.nextKeyAt)/2:
		p.confirmedAt = now
		m.probe(p, p.current(), keyReadyText, 0)
	}
}

// switchKey replaces the key of a peer.
func (p *peer) switchKey(key wgtypes.Key) {
	p.key, p.nextKey = key, wgtypes.Key{}
	for which := range p.paths {
		p.paths[which].last = traffic{}
	}
}

// awaitKeySwitch polls for the switch of a peer to its next key. The sooner it is seen, the fewer packets with that key are refused.
func (m *Mesh) awaitKeySwitch(name string) {
	for until := time.Now().Add(switchTimeout); time.Now().Before(until) && m.ctx.Err() == nil; time.Sleep(switchPoll) { //nolint:forbidigo // WireGuard does not notify
		m.mu.Lock()
		p := m.peers[name]
		done := p == nil || p.nextKey == wgtypes.Key{} || m.detectKeySwitch(p)
		m.mu.Unlock()
		if done {
			return
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[name]; p != nil && p.nextKey != (wgtypes.Key{}) && p.current() == relay && m.ctx.Err() == nil { // no handshake could show it
		m.followKeySwitch(p)
	}
}

// detectKeySwitch replaces the key of a peer if the peer has used its next key, and reports whether it has.
func (m *Mesh) detectKeySwitch(p *peer) bool {
	for which := range 2 {
		d, err := m.devices.get(which)
		if err == nil && slices.ContainsFunc(d.Peers, func(x wgtypes.Peer) bool { return x.PublicKey == p.nextKey && !x.LastHandshakeTime.IsZero() }) {
			m.followKeySwitch(p)
			return true
		}
	}
	return false
}

func (m *Mesh) followKeySwitch(p *peer) {
	p.switchKey(p.nextKey)
	if err := errors.Join(m.configure(direct), m.configure(relay)); err != nil {
		m.config.Log.Error(err, "cannot use the new key of a node", "node", p.want.Name)
	}
}

// previousKey returns the key that a network belonged to when this process started, and whether that peer is alive.
func previousKey(have []wgtypes.Peer, network string) (key wgtypes.Key, alive bool) {
	for _, x := range have {
		for _, n := range x.AllowedIPs {
			if n.String() == network {
				return x.PublicKey, time.Since(x.LastHandshakeTime) < 3*time.Minute
			}
		}
	}
	return key, false
}
