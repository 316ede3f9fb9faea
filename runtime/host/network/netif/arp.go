package netif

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

// This file sends and receives the ARP packets with which machines claim an address.

// ARPSize is the size of ARP for IPv4 on Ethernet (RFC 826).
const ARPSize = 28

// The values of ARP.Operation.
const ARPRequest, ARPReply = 1, 2

const atOperation, atSenderMAC, atSenderIP, atTargetIP = 7, 8, 14, 24

// BroadcastMAC is the hardware address of all machines.
var BroadcastMAC = [6]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

var (
	arpHeader = []byte{0, 1, 8, 0, 6, 4, 0} // up to the low byte of the operation
	etherType = binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
)

// ARP is a parsed packet. A probe (RFC 5227) has the Sender 0.0.0.0.
type ARP struct {
	Operation      byte
	SenderMAC      [6]byte
	Sender, Target netip.Addr
}

// ParseARP returns false for anything but ARP for IPv4 on Ethernet.
func ParseARP(b []byte) (ARP, bool) {
	if len(b) < ARPSize || !bytes.HasPrefix(b, arpHeader) {
		return ARP{}, false
	}
	return ARP{
		Operation: b[atOperation], SenderMAC: [6]byte(b[atSenderMAC:]),
		Sender: netip.AddrFrom4([4]byte(b[atSenderIP:])), Target: netip.AddrFrom4([4]byte(b[atTargetIP:])),
	}, true
}

// NewARPRequest returns a packet that asks for target.
func NewARPRequest(mac []byte, sender, target netip.Addr) []byte {
	return slices.Concat(arpHeader, []byte{ARPRequest}, mac, sender.AsSlice(), make([]byte, len(mac)), target.AsSlice())
}

// ARPFilter accepts packets from an address, and probes for it.
func ARPFilter(address netip.Addr) []bpf.Instruction {
	value := binary.BigEndian.Uint32(address.AsSlice())
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: atSenderIP, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipFalse: 3},
		bpf.LoadAbsolute{Off: atTargetIP, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: 1},
		bpf.RetConstant{Val: ARPSize},
		bpf.RetConstant{},
	}
}

// ListenARP returns a socket that gets what ARPFilter accepts on the link with an index.
func ListenARP(link int, address netip.Addr) (*socket.Conn, error) {
	program, err := bpf.Assemble(ARPFilter(address))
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

// SendARP sends a packet on the link with an index.
func SendARP(s *socket.Conn, link int, mac [6]byte, packet []byte) error {
	to := &unix.SockaddrLinklayer{Protocol: etherType, Ifindex: link, Halen: uint8(len(mac))}
	copy(to.Addr[:], mac[:])
	if err := s.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	return s.Sendto(context.Background(), packet, 0, to)
}
