// Package arp sends and receives the ARP packets with which machines claim an address.
package arp

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// PacketSize is the size of ARP for IPv4 on Ethernet (RFC 826).
const PacketSize = 28

// The values of Packet.Operation.
const Request, Reply = 1, 2

const atOperation, atSenderMAC, atSenderIP, atTargetIP = 7, 8, 14, 24

// Broadcast is the hardware address of all machines.
var Broadcast = [6]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

var (
	header    = []byte{0, 1, 8, 0, 6, 4, 0} // up to the low byte of the operation
	etherType = binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
)

// Packet is a parsed packet. A probe (RFC 5227) has the Sender 0.0.0.0.
type Packet struct {
	Operation      byte
	SenderMAC      [6]byte
	Sender, Target netip.Addr
}

// Parse returns false for anything but ARP for IPv4 on Ethernet.
func Parse(b []byte) (Packet, bool) {
	if len(b) < PacketSize || !bytes.HasPrefix(b, header) {
		return Packet{}, false
	}
	return Packet{
		Operation: b[atOperation], SenderMAC: [6]byte(b[atSenderMAC:]),
		Sender: netip.AddrFrom4([4]byte(b[atSenderIP:])), Target: netip.AddrFrom4([4]byte(b[atTargetIP:])),
	}, true
}

// NewRequest returns a packet that asks for target.
func NewRequest(mac []byte, sender, target netip.Addr) []byte {
	return slices.Concat(header, []byte{Request}, mac, sender.AsSlice(), make([]byte, len(mac)), target.AsSlice())
}

// Filter accepts packets from an address, and probes for it.
func Filter(address netip.Addr) []bpf.Instruction {
	value := binary.BigEndian.Uint32(address.AsSlice())
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: atSenderIP, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipFalse: 3},
		bpf.LoadAbsolute{Off: atTargetIP, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: 1},
		bpf.RetConstant{Val: PacketSize},
		bpf.RetConstant{},
	}
}

// Listen returns a socket that gets what Filter accepts on the link with an index.
func Listen(link int, address netip.Addr) (*socket.Conn, error) {
	program, err := bpf.Assemble(Filter(address))
	if err != nil {
		return nil, err
	}
	s, err := socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "packet", nil) // gets nothing until it is bound
	if err != nil {
		return nil, err
	}
	err = errors.Join(s.SetBPF(program), s.Bind(&unix.SockaddrLinklayer{Protocol: etherType, Ifindex: link}))
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// sendTimeout keeps a link whose queue is stuck from holding up the others.
const sendTimeout = 100 * time.Millisecond

// Send sends a packet on the link with an index.
func Send(s *socket.Conn, link int, mac [6]byte, packet []byte) error {
	to := &unix.SockaddrLinklayer{Protocol: etherType, Ifindex: link, Halen: uint8(len(mac))}
	copy(to.Addr[:], mac[:])
	if err := s.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	return s.Sendto(context.Background(), packet, 0, to)
}
