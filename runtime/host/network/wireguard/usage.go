package wireguard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// The counters of the relay device do not say which node a packet was for. So a packet socket reads the destinations. Its filter then mutes the
// node until the next look, so that a transfer costs one copy every few seconds.

// maxMuted is the number of peers that a filter has room for, since it jumps at most 255 instructions.
const maxMuted = 120

const destinationIPv4, headIPv4 = 16, 20

// usage is the socket on the relay device.
type usage struct {
	conn    *socket.Conn // nil where packets to no peer go by a relay
	link    int
	muted   []*peer
	mutedAt time.Time // when the first was
}

func (u *usage) close() {
	if u.conn != nil {
		_ = u.conn.Close()
	}
	*u = usage{}
}

// watchUsage opens the socket, or closes it, as the topology needs.
func (m *Mesh) watchUsage() error {
	l, err := m.devices.links.LinkByName(m.devices.name(relay))
	if err != nil {
		return fmt.Errorf("find device %s: %w", m.devices.name(relay), err)
	}
	if m.want.Relay != "" && m.usage.link == l.Attrs().Index {
		return nil
	}
	if m.usage.close(); m.want.Relay == "" {
		return nil
	}
	conn, err := openPackets(usageFilter(nil), &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_ALL), Ifindex: l.Attrs().Index})
	if err != nil {
		return fmt.Errorf("watch relayed packets: %w", err)
	}
	m.usage = usage{conn: conn, link: l.Attrs().Index}
	m.work.Go(func() {
		for head := make([]byte, headIPv4); ; {
			n, _, err := conn.Recvfrom(m.ctx, head, 0)
			switch {
			case errors.Is(err, unix.ENETDOWN):
			case err != nil: // it was closed
				return
			case n == headIPv4:
				m.handleUse(netip.AddrFrom4([4]byte(head[destinationIPv4:])))
			}
		}
	})
	return nil
}

// usageFilter accepts the headers of packets that leave, except for probes, their replies, and packets to muted peers.
func usageFilter(muted []*peer) []bpf.Instruction {
	number := func(a netip.Addr) uint32 { return binary.BigEndian.Uint32(a.AsSlice()) }
	out := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1}, bpf.RetConstant{},
		bpf.LoadAbsolute{Off: protocolIPv4, Size: 1}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_ICMP, SkipFalse: 3},
		bpf.LoadAbsolute{Off: echoHead, Size: 4}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32([]byte(signature)), SkipFalse: 1}, bpf.RetConstant{},
		bpf.LoadAbsolute{Off: destinationIPv4, Size: 4},
	}
	for i, p := range muted {
		out = append(out, bpf.JumpIf{Cond: bpf.JumpEqual, Val: number(p.want.Address), SkipTrue: uint8(2*len(muted) - i + 1)})
	}
	out = append(out, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 0xffffff00}) // each node has a /24
	for i, p := range muted {
		out = append(out, bpf.JumpIf{Cond: bpf.JumpEqual, Val: number(p.want.Subnet.Addr()), SkipTrue: uint8(len(muted) - i)})
	}
	return append(out, bpf.RetConstant{Val: headIPv4}, bpf.RetConstant{})
}

// mute sets the peers that are muted. If that fails, more packets are read than needed.
func (m *Mesh) mute(peers []*peer) {
	m.usage.muted = peers
	filter, err := bpf.Assemble(usageFilter(peers))
	if err == nil {
		err = m.usage.conn.SetBPF(filter)
	}
	if err != nil {
		m.config.Log.V(1).Info("cannot filter relayed packets", "cause", err.Error())
	}
}

// unmute lets the next packet to each peer be seen.
func (m *Mesh) unmute(now time.Time) {
	if len(m.usage.muted) > 0 && now.Sub(m.usage.mutedAt) >= relayAfter {
		m.mute(nil)
	}
}

// handleUse handles a packet that has left by the relay.
func (m *Mesh) handleUse(to netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, u := time.Now(), &m.usage
	for _, p := range m.peers {
		if p.want.Address != to && !p.want.Subnet.Contains(to) || u.conn == nil || slices.Contains(u.muted, p) {
			continue
		}
		if len(u.muted) == 0 {
			u.mutedAt = now
		}
		if len(u.muted) < maxMuted {
			m.mute(append(u.muted, p))
		}
		if now.Sub(p.used) > relayProbeInterval {
			m.wake.send()
		}
		p.noteUse(now)
	}
}

// noteUse notes that a packet to the peer has left by the relay.
func (p *peer) noteUse(now time.Time) {
	if p.used = now; p.idle {
		p.testDirect(now)
	}
	p.pmtus[relay].sent += minTraffic // its size is not known
	if w := &p.paths[relay]; now.Sub(w.answered) > relayProbeInterval {
		w.expectReply(now)
	}
}
