package wireguard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// Probes are ICMP echo requests, which the other node's kernel answers even while no warren runs there. A request leaves by the device to be
// tested; the reply may arrive by either.

const (
	echoHead      = 28 // bytes of the IP and ICMP headers
	signature     = "warren: "
	tryDirectText = signature + "try the direct way, I do, too"
	pingText      = signature + "are you there?"
	keyQueryText  = signature + "do you know my next key? " // followed by the public key
	keyReadyText  = signature + "I know your next key"
	keySwitchText = signature + "my next key is in use from now on"
)

type probe struct {
	peer  string
	which int // device
	size  int // of the packet with its IP header; 0 means a small one
	at    time.Time
}

type probeReply struct {
	probe
	rtt time.Duration
}

type prober struct {
	conn    *ipv4.PacketConn
	id      uint16
	onReply func(probeReply)
	onProbe func(by netip.Addr, text string, link int)

	mu      sync.Mutex
	seq     uint16
	pending map[uint16]probe
}

// newProber starts to listen. onReply gets each reply, onProbe each probe by another node of the mesh and the link that it came by.
func newProber(onReply func(probeReply), onProbe func(netip.Addr, string, int)) (*prober, error) {
	c, err := (&net.ListenConfig{Control: growBuffer}).ListenPacket(context.Background(), "ip4:icmp", "0.0.0.0")
	if err != nil {
		return nil, fmt.Errorf("open a socket for echoes: %w", err)
	}
	e := &prober{conn: ipv4.NewPacketConn(c), id: uint16(rand.Uint32()), onReply: onReply, onProbe: onProbe, pending: map[uint16]probe{}}
	var only ipv4.ICMPFilter
	only.SetAll(true)
	only.Accept(ipv4.ICMPTypeEchoReply)
	only.Accept(ipv4.ICMPTypeEcho)
	if err := errors.Join(e.conn.SetICMPFilter(&only), e.conn.SetControlMessage(ipv4.FlagInterface, true)); err != nil {
		return nil, fmt.Errorf("filter echoes: %w", err)
	}
	go e.listen()
	return e, nil
}

// growBuffer gives the socket room for the replies of a hundred nodes that are probed at once with packets of full size. By default it holds about
// that many, and a reply that is dropped would count as too large for its path.
func growBuffer(_, _ string, c syscall.RawConn) (err error) {
	failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20) })
	return errors.Join(failed, err)
}

func (e *prober) close() { _ = e.conn.Close() }

// send sends a probe by a link. The caller repeats probes that get lost.
func (e *prober) send(q probe, link int, from, to netip.Addr, text string) error {
	q.at = time.Now()
	e.mu.Lock()
	e.seq++
	seq := e.seq
	e.pending[seq] = q
	maps.DeleteFunc(e.pending, func(_ uint16, o probe) bool { return q.at.Sub(o.at) > time.Minute })
	e.mu.Unlock()
	data := make([]byte, max(len(text), q.size-echoHead))
	copy(data, text)
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: int(e.id), Seq: int(seq), Data: data}}
	packet, err := m.Marshal(nil)
	if err != nil {
		return err
	}
	_, err = e.conn.WriteTo(packet, &ipv4.ControlMessage{IfIndex: link, Src: from.AsSlice()}, &net.IPAddr{IP: to.AsSlice()})
	return err
}

func (e *prober) listen() {
	buffer := make([]byte, 2048)
	for {
		n, about, from, err := e.conn.ReadFrom(buffer)
		if err != nil {
			if os.IsTimeout(err) {
				continue
			}
			return
		}
		at, ok := netip.AddrFromSlice(from.(*net.IPAddr).IP)
		if !ok || n < 8 || about == nil {
			continue
		}
		if buffer[0] == byte(ipv4.ICMPTypeEcho) {
			if text := string(buffer[8:n]); strings.HasPrefix(text, signature) {
				e.onProbe(at.Unmap(), strings.TrimRight(text, "\x00"), about.IfIndex)
			}
			continue
		}
		e.match(binary.BigEndian.Uint16(buffer[4:]), binary.BigEndian.Uint16(buffer[6:]))
	}
}

// match finds the probe that a reply belongs to.
func (e *prober) match(id, seq uint16) {
	e.mu.Lock()
	q, ok := e.pending[seq]
	if ok = ok && id == e.id; ok {
		delete(e.pending, seq)
	}
	e.mu.Unlock()
	if ok {
		e.onReply(probeReply{q, time.Since(q.at)})
	}
}
