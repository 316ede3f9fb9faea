package lan

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/socket"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/delay"
)

const (
	macLen = 6
	// RFC 5227 takes several seconds, which every update would add to its outage.
	probes        = 3
	probeInterval = 200 * time.Millisecond
)

// claim is an ARP packet of another device that has the address, or asks whether it is free.
type claim struct {
	from    net.HardwareAddr
	isProbe bool
}

func isUse(c claim) bool { return !c.isProbe }

// arpConn sends and receives the ARP packets about one address on one link.
type arpConn struct {
	*socket.Conn
	link    *netlink.LinkAttrs
	address netip.Addr
}

func listenARP(link netlink.Link, address netip.Addr) (*arpConn, error) {
	conn, err := netif.ListenARP(link.Attrs().Index, address)
	if err != nil {
		return nil, fmt.Errorf("listen for ARP: %w", err)
	}
	return &arpConn{conn, link.Attrs(), address}, nil
}

func (c *arpConn) request(sender netip.Addr) error {
	return netif.SendARP(c.Conn, c.link.Index, netif.BroadcastMAC, netif.NewARPRequest(c.link.HardwareAddr, sender, c.address))
}

// announce updates the caches of switches and neighbours. Without it they only take longer.
func (c *arpConn) announce() { _ = c.request(c.address) }

// probe asks who has the address. It returns the sender of the first claim that counts, or nil.
func (c *arpConn) probe(ctx context.Context, counts func(claim) bool) (net.HardwareAddr, error) {
	for range probes {
		if err := c.request(netip.IPv4Unspecified()); err != nil {
			return nil, err
		}
		if !delay.Sleep(ctx, probeInterval) {
			return nil, ctx.Err()
		}
		// A timeout of a blocking read could pass over an answer, on a machine that has stalled.
		if rival, err := c.drain(counts); rival != nil || err != nil {
			return rival, err
		}
	}
	return nil, nil
}

// drain reads the packets that have arrived, and returns the sender of the last claim that counts, or nil.
func (c *arpConn) drain(counts func(claim) bool) (rival net.HardwareAddr, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	err = raw.Control(func(fd uintptr) {
		packet := make([]byte, netif.ARPSize)
		for {
			n, _, err := unix.Recvfrom(int(fd), packet, unix.MSG_DONTWAIT)
			if err != nil {
				return
			}
			if got, ok := c.decode(packet[:n]); ok && counts(got) {
				rival = got.from
			}
		}
	})
	return rival, err
}

// awaitUse waits until another device uses the address.
func (c *arpConn) awaitUse(ctx context.Context) error {
	packet := make([]byte, netif.ARPSize)
	for {
		n, _, err := c.Recvfrom(ctx, packet, 0)
		if err != nil {
			return err
		}
		if got, ok := c.decode(packet[:n]); ok && isUse(got) {
			return nil
		}
	}
}

func (c *arpConn) decode(packet []byte) (claim, bool) {
	p, ok := netif.ParseARP(packet)
	got := claim{from: p.SenderMAC[:], isProbe: p.Sender != c.address}
	return got, ok && !bytes.Equal(got.from, c.link.HardwareAddr)
}
