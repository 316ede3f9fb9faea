package wireguard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// A handshake begins with a message that has a timestamp. WireGuard ignores one that is not newer than the last, since it may be a replay. So a
// node whose clock went back, as after a power cut, is ignored by all who remember it, and neither side is told. This file therefore reads a copy
// of each such message, and if no handshake follows probes the node through the tunnel. If it does not answer, its peer is removed and added again, as for each silent
// peer, which also resets the timestamp. A real replay causes only the probe.

// probeAllInterval is the minimum time between two probes of all peers, which a message from an unknown address causes.
const probeAllInterval = 10 * time.Second

// readHandshakes calls handle for the first message of each handshake that other nodes begin with a device of this one, until ctx ends.
func readHandshakes(ctx context.Context, family, port uint16, handle func(which int, from netip.AddrPort, message []byte)) error {
	s, err := openPackets(firstMessages(family, port), &unix.SockaddrLinklayer{Protocol: networkOrder(family)})
	if err != nil {
		return fmt.Errorf("watch handshakes: %w", err)
	}
	defer s.Close()
	buffer := make([]byte, 1<<11)
	for {
		n, _, err := s.Recvfrom(ctx, buffer, 0)
		switch {
		case errors.Is(err, unix.ENETDOWN): // a link went down
		case err != nil:
			return fmt.Errorf("watch handshakes: %w", err)
		default:
			if from, to, message, ok := parseUDP(buffer[:n]); ok && len(message) == firstMessage {
				handle(int(to)-int(port), from, message)
			}
		}
	}
}

// openPackets returns a socket that gets copies of the packets that a filter accepts: the kernel drops all others on arrival.
func openPackets(program []bpf.Instruction, at *unix.SockaddrLinklayer) (*socket.Conn, error) {
	filter, err := bpf.Assemble(program)
	if err != nil {
		return nil, err
	}
	s, err := socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "packet", nil) // gets nothing until it is bound
	if err != nil {
		return nil, err
	}
	if err := errors.Join(s.SetBPF(filter), s.Bind(at)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func networkOrder(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

// Offsets of fields in IP headers, and lengths of headers.
const (
	protocolIPv4, fragmentIPv4, protocolIPv6 = 9, 6, 6
	headIPv6, headUDP                        = 40, 8
)

// firstMessages accepts packets that begin a handshake at one of the two ports.
func firstMessages(family, port uint16) []bpf.Instruction {
	begin := []bpf.Instruction{
		bpf.LoadAbsolute{Off: protocolIPv4, Size: 1}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_UDP, SkipTrue: 1}, bpf.RetConstant{},
		bpf.LoadAbsolute{Off: fragmentIPv4, Size: 2}, bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: 0x1fff, SkipTrue: 1}, bpf.RetConstant{},
		bpf.LoadMemShift{Off: 0},
	}
	if family == unix.ETH_P_IPV6 {
		begin = []bpf.Instruction{
			bpf.LoadAbsolute{Off: protocolIPv6, Size: 1}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_UDP, SkipTrue: 1}, bpf.RetConstant{},
			bpf.LoadConstant{Dst: bpf.RegX, Val: headIPv6},
		}
	}
	return append(begin,
		bpf.LoadIndirect{Off: 2, Size: 2}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(port), SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(port) + 1, SkipTrue: 1}, bpf.RetConstant{},
		bpf.LoadIndirect{Off: 4, Size: 2}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: headUDP + firstMessage, SkipTrue: 1}, bpf.RetConstant{},
		bpf.LoadIndirect{Off: headUDP, Size: 1}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: device.MessageInitiationType, SkipTrue: 1}, bpf.RetConstant{},
		bpf.RetConstant{Val: 1 << 11})
}

// parseUDP parses a packet that begins with its IP header.
func parseUDP(p []byte) (from netip.AddrPort, port uint16, data []byte, ok bool) {
	if len(p) < 20 {
		return from, 0, nil, false
	}
	head, source := int(p[0]&0xf)*4, p[12:16]
	if p[0]>>4 == 6 && len(p) >= headIPv6 {
		head, source = headIPv6, p[8:24]
	}
	if len(p) < head+headUDP {
		return from, 0, nil, false
	}
	address, _ := netip.AddrFromSlice(source)
	udp := p[head:]
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(udp)), binary.BigEndian.Uint16(udp[2:]), udp[headUDP:], true
}

// handshake is one that another node has begun.
type handshake struct {
	which int // device
	from  netip.AddrPort
}

const (
	handshakeTimeout = time.Second // until a handshake that is not complete counts as failed
	maxHandshakes    = 1024        // that are waited for at a time
)

// handleHandshake notes that a node has begun a handshake.
func (m *Mesh) handleHandshake(which int, from netip.AddrPort, message []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var checker device.CookieChecker
	checker.Init(device.NoisePublicKey(m.rotation.keys.current().PublicKey()))
	if m.ctx.Err() != nil || !m.up {
		return
	}
	knowsKey := checker.CheckMAC1(message) // only nodes of the cluster do
	// A successor has this node's key from a backup, so it may be an earlier one.
	if m.config.OnStranger != nil && (knowsKey || m.disconnected) && !m.hasLivePeerAt(from.Addr()) {
		m.config.OnStranger(from.Addr())
	}
	if !knowsKey {
		return
	}
	if h := (handshake{which, from}); m.handshakes[h].IsZero() && len(m.handshakes) < maxHandshakes {
		m.handshakes[h] = time.Now()
		if len(m.handshakes) == 1 {
			m.wake.send()
		}
	}
}

// hasLivePeerAt reports whether an address is that of a peer that is not silent.
func (t *topology) hasLivePeerAt(ip netip.Addr) bool {
	isThere := func(at netip.AddrPort) bool { return at.Addr() == ip }
	for _, p := range t.peers {
		if !p.silent && (isThere(p.endpoint) || slices.ContainsFunc(p.want.Endpoints, isThere)) {
			return true
		}
	}
	return false
}

// checkHandshakes probes the nodes whose handshakes have failed, or all nodes if none is known at the address. It reports whether others are pending.
func (m *Mesh) checkHandshakes(now time.Time) (pending bool) {
	var devices [2]*wgtypes.Device
	for h, began := range m.handshakes {
		if now.Sub(began) < handshakeTimeout {
			continue
		}
		if delete(m.handshakes, h); devices[h.which] == nil {
			d, err := m.devices.get(h.which)
			if err != nil {
				continue
			}
			devices[h.which] = d
		}
		suspects := devices[h.which].Peers
		i := slices.IndexFunc(suspects, func(x wgtypes.Peer) bool { return endpointOf(x) == h.from })
		switch {
		case i >= 0 && suspects[i].LastHandshakeTime.After(began.Add(-handshakeTimeout)):
			continue
		case i >= 0:
			suspects = suspects[i : i+1]
		case now.Sub(m.probedAllAt) < probeAllInterval:
			continue
		default:
			m.probedAllAt = now
		}
		for _, x := range suspects {
			if p := m.peerByKey(x.PublicKey); p != nil {
				p.handshakeFailed(h.which, now)
			}
		}
	}
	return len(m.handshakes) > 0
}

// handshakeFailed makes the peer that has begun a handshake be probed.
func (p *peer) handshakeFailed(which int, now time.Time) {
	if which == direct {
		p.invite(now)
		return
	}
	p.calling = true
	p.paths[relay].expectReply(now)
}

// resetRelayPeer recreates the peer of the relay device that begins handshakes there without success. For the direct device probePeer does it.
func (m *Mesh) resetRelayPeer(p *peer) {
	p.calling, p.paths[relay].asked = false, time.Time{}
	d, err := m.devices.get(relay)
	if err != nil {
		return
	}
	for _, c := range m.relayPeers() {
		if c.PublicKey != p.key {
			continue
		}
		for _, x := range d.Peers {
			if x.PublicKey == p.key && x.Endpoint != nil {
				c.Endpoint = x.Endpoint
			}
		}
		m.resetPeer(p, relay, c)
		m.probe(p, relay, pingText, 0)
	}
}
