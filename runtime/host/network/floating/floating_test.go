package floating

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/floating/election"
	"warren.io/warren/runtime/host/network/netif"
)

func TestLinkFor(t *testing.T) {
	var m machine
	for i, l := range []struct {
		name, address string
		flags         uint32
	}{
		{"eth0", "192.0.2.10/24", unix.IFF_RUNNING}, {"wlan0", "192.0.2.11/24", unix.IFF_RUNNING}, {"eth1", "198.51.100.10/25", 0},
		{"tun0", "203.0.113.1/24", unix.IFF_RUNNING | unix.IFF_NOARP}, {"warren0", "10.0.1.1/24", unix.IFF_RUNNING},
	} {
		m.links = append(m.links, &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: i + 1, Name: l.name, RawFlags: l.flags,
			HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, byte(i)}}})
		m.own = append(m.own, netlink.Addr{LinkIndex: i + 1, IPNet: netif.IPNet(netip.MustParsePrefix(l.address))})
	}
	m.floating = append(m.floating, *assignment(2, netip.MustParseAddr("192.0.2.60"), ""))
	for address, want := range map[string]string{
		"192.0.2.50": "eth0", "192.0.2.60": "wlan0", "192.0.2.11": "already has 192.0.2.11", "192.0.2.0": "of the network 192.0.2.0/24 itself",
		"192.0.2.255": "broadcast address", "198.51.100.50": "eth1 has no carrier", "198.51.100.200": "no interface is on",
		"203.0.113.50": "tun0 does not use ARP", "10.0.1.50": "no interface is on",
	} {
		link, err := m.linkFor(netip.MustParseAddr(address))
		if err == nil && link.name != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %q, %v; want %q", address, link.name, err, want)
		}
	}
	if !m.hasMAC(election.MAC{2, 0, 0, 0, 0, 1}) || m.hasMAC(election.MAC{4}) {
		t.Error("hasMAC is wrong")
	}
}

func TestPackets(t *testing.T) {
	address, link := netip.MustParseAddr("192.0.2.50"), uplink{mac: election.MAC{2, 1}, own: netip.MustParseAddr("192.0.2.10")}
	kernel, err := bpf.NewVM(netif.ARPFilter(address))
	if err != nil {
		t.Fatal(err)
	}
	answer := encode(election.Announcement, link, address)
	const atOperation = 7
	answer[atOperation] = netif.ARPReply
	const ignored = election.Kind(-1)
	for name, c := range map[string]struct {
		packet []byte
		to     uint8
		want   election.Kind
	}{
		"probe":            {encode(election.Probe, link, address), unix.PACKET_BROADCAST, election.Probe},
		"offer":            {encode(election.Offer, link, address), unix.PACKET_HOST, election.Offer},
		"announcement":     {encode(election.Announcement, link, address), unix.PACKET_BROADCAST, election.Announcement},
		"reply":            {answer, unix.PACKET_HOST, election.Reply},
		"offer to another": {encode(election.Offer, link, address), unix.PACKET_OTHERHOST, ignored},
		"query":            {encode(election.Query, link, address), unix.PACKET_HOST, ignored},
		"another address":  {encode(election.Probe, link, address.Next()), unix.PACKET_BROADCAST, ignored},
		"short":            {answer[:netif.ARPSize-1], unix.PACKET_HOST, ignored},
	} {
		p, ok := decode(c.packet, c.to, address)
		if ok != (c.want != ignored) || ok && p != (election.Packet{Kind: c.want, Peer: link.mac}) {
			t.Errorf("%s: %+v, %v", name, p, ok)
		}
		if n, _ := kernel.Run(c.packet); ok && n != netif.ARPSize || name == "query" && n != 0 {
			t.Errorf("%s: the filter passes %d bytes", name, n)
		}
	}
}
