package floating

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/floating/election"
	"warren.io/warren/runtime/host/network/netif"
)

// encode returns a request for address from a link.
func encode(kind election.Kind, from uplink, address netip.Addr) []byte {
	sender := netip.IPv4Unspecified()
	if kind == election.Query {
		sender = from.own
	} else if kind == election.Announcement {
		sender = address
	}
	return netif.NewARPRequest(from.mac[:], sender, address)
}

// decode returns what a packet means for the election of address, and false if nothing. packetType says to whom it was sent.
func decode(b []byte, packetType uint8, address netip.Addr) (election.Packet, bool) {
	got, ok := netif.ParseARP(b)
	if !ok || packetType != unix.PACKET_HOST && packetType != unix.PACKET_BROADCAST {
		return election.Packet{}, false
	}
	p := election.Packet{Peer: got.SenderMAC}
	switch sender, target := got.Sender, got.Target; {
	case sender == address && got.Operation == netif.ARPReply:
		p.Kind = election.Reply
	case sender == address: // any request updates the cache of those who get it
		p.Kind = election.Announcement
	case target != address || !sender.IsUnspecified() || got.Operation != netif.ARPRequest:
		return election.Packet{}, false
	case packetType == unix.PACKET_HOST:
		p.Kind = election.Offer
	default:
		p.Kind = election.Probe
	}
	return p, p.Peer != election.MAC{}
}

// arpConn sends and receives the ARP packets about one address on one link.
type arpConn struct {
	*socket.Conn
	link    uplink
	address netip.Addr
}

func listenARP(link uplink, address netip.Addr) (*arpConn, error) {
	s, err := netif.ListenARP(link.index, address)
	if err != nil {
		return nil, fmt.Errorf("listen for ARP on %s: %w", link.name, err)
	}
	return &arpConn{s, link, address}, nil
}

func (c *arpConn) send(p election.Packet) error {
	if p.Peer == (election.MAC{}) {
		p.Peer = netif.BroadcastMAC
	}
	return netif.SendARP(c.Conn, c.link.index, p.Peer, encode(p.Kind, c.link, c.address))
}

// receive returns the next packet that matters.
func (c *arpConn) receive() (election.Packet, error) {
	var b [netif.ARPSize]byte
	for {
		n, from, err := c.Recvfrom(context.Background(), b[:], 0)
		if err != nil && !errors.Is(err, unix.ENETDOWN) { // which is reported once; the socket works again with the link
			return election.Packet{}, err
		}
		if at, ok := from.(*unix.SockaddrLinklayer); ok && err == nil && at.Ifindex == c.link.index { // not one of its VLANs
			if p, ok := decode(b[:n], at.Pkttype, c.address); ok {
				return p, nil
			}
		}
	}
}
