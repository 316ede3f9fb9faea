package loadbalancer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// This file turns the UDP broadcasts and multicasts that the machine receives into datagrams to its own
// address, from the same sender. The rules of published ports then lead them to a task, and the replies back.
//
// A raw socket gets a copy of what a listener at the port would get, without taking the port from anybody.

// Offsets in the headers of IPv4 and UDP.
const (
	atFlags, atTTL, atSource, atDestination = 6, 8, 12, 16
	atPort, atChecksum, udpHeaderLen        = 2, 6, 8
)

const defaultTTL = 64

// broadcastConfig says which datagrams are relayed.
type broadcastConfig struct {
	Ports   []uint16       // sorted
	Bridge  int            // index of the link of tasks, whose broadcasts stay within their networks
	Cluster []netip.Prefix // a sender with such an address would pass for a task
}

// broadcastRelay relays datagrams until it is closed.
type broadcastRelay struct {
	conn   *socket.Conn
	config atomic.Pointer[broadcastConfig]
}

// openBroadcastRelay returns a Relay without ports.
func openBroadcastRelay() (*broadcastRelay, error) {
	conn, err := socket.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_UDP, "broadcasts", nil)
	if err != nil {
		return nil, fmt.Errorf("open raw socket: %w", err)
	}
	r := &broadcastRelay{conn: conn}
	err = errors.Join(
		r.Set(broadcastConfig{}),
		conn.SetsockoptInt(unix.IPPROTO_IP, unix.IP_PKTINFO, 1),
		conn.SetsockoptInt(unix.IPPROTO_IP, unix.IP_HDRINCL, 1),
	)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	go r.run()
	return r, nil
}

// Close ends the relay.
func (r *broadcastRelay) Close() { _ = r.conn.Close() }

// Set replaces the configuration.
func (r *broadcastRelay) Set(c broadcastConfig) error {
	program, err := bpf.Assemble(c.filter())
	if err != nil {
		return err
	}
	r.config.Store(&c)
	return r.conn.SetBPF(program)
}

// maxFiltered keeps the filter within the memory that the kernel grants a socket.
const maxFiltered = 128

// filter keeps other traffic from waking the process.
func (c *broadcastConfig) filter() []bpf.Instruction {
	accept, refuse := bpf.RetConstant{Val: math.MaxUint16}, bpf.RetConstant{}
	program := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_HOST, SkipFalse: 1}, refuse,
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(c.Bridge), SkipFalse: 1}, refuse,
		bpf.LoadMemShift{},
		bpf.LoadIndirect{Off: atPort, Size: 2},
	}
	for i, port := range c.Ports {
		if i == maxFiltered {
			return append(program, bpf.JumpIf{Cond: bpf.JumpLessThan, Val: uint32(port), SkipTrue: 1}, accept, refuse)
		}
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(port), SkipFalse: 1}, accept)
	}
	return append(program, refuse)
}

func (r *broadcastRelay) run() {
	buffer := make([]byte, math.MaxUint16)
	control := make([]byte, unix.CmsgSpace(unix.SizeofInet4Pktinfo))
	for {
		n, controlLen, _, _, err := r.conn.Recvmsg(context.Background(), buffer, control, 0)
		if err != nil { // without a peer, the socket reports no errors of the network
			return
		}
		packet := buffer[:n]
		if own, ok := ownAddress(control[:controlLen]); ok && r.config.Load().readdress(packet, own) {
			_ = r.conn.Sendto(context.Background(), packet, 0, &unix.SockaddrInet4{Addr: own}) // UDP may be lost
		}
	}
}

// ownAddress returns the address from which the machine would answer a packet.
func ownAddress(control []byte) (own [4]byte, ok bool) {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil || len(messages) == 0 {
		return own, false
	}
	var info unix.Inet4Pktinfo
	_, err = binary.Decode(messages[0].Data, binary.NativeEndian, &info)
	return info.Spec_dst, err == nil && info.Spec_dst != [4]byte{}
}

// readdress gives a packet another destination, and reports whether it is to be relayed. The kernel has checked its IP
// header, and computes that checksum again.
func (c *broadcastConfig) readdress(packet []byte, to [4]byte) bool {
	header, err := ipv4.ParseHeader(packet)
	if err != nil || len(packet) < header.Len+udpHeaderLen {
		return false
	}
	udp := packet[header.Len:]
	_, isPublished := slices.BinarySearch(c.Ports, binary.BigEndian.Uint16(udp[atPort:]))
	sender := netip.AddrFrom4([4]byte(packet[atSource:]))
	isFromCluster := slices.ContainsFunc(c.Cluster, func(p netip.Prefix) bool { return p.Contains(sender) })
	if !isPublished || isFromCluster {
		return false
	}
	copy(packet[atDestination:], to[:])
	packet[atFlags] = 0                             // it may need fragments
	packet[atTTL] = defaultTTL                      // multicast mostly has 1
	binary.BigEndian.PutUint16(udp[atChecksum:], 0) // none; a virtual link may not have computed it yet
	return true
}
