package netif

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestCarrier(t *testing.T) {
	const up, down = unix.IFF_RUNNING, 0
	card := func(name string, flags uint32) netlink.Link {
		return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name, RawFlags: flags, HardwareAddr: make([]byte, 6)}}
	}
	vpn := &netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: "wg0", RawFlags: up}}
	own := netip.MustParseAddr("192.0.2.5")
	c := NewCarrier(own, "")
	for _, step := range []struct {
		what, holder string
		links        []netlink.Link
		want         bool
	}{
		{"behind NAT", "", []netlink.Link{card("eth0", down), card("wlan0", up)}, false},
		{"behind NAT, unplugged", "", []netlink.Link{card("eth0", down)}, true},
		{"another link is down", "eth0", []netlink.Link{card("eth0", up), card("wlan0", down)}, false},
		{"unplugged", "eth0", []netlink.Link{card("eth0", down), card("wlan0", up)}, true},
		{"the lease is gone", "", []netlink.Link{card("eth0", down), card("wlan0", up)}, true},
		{"the card is gone", "", []netlink.Link{card("wlan0", up)}, true},
		{"the address has moved", "wlan0", []netlink.Link{card("eth0", down), card("wlan0", up)}, false},
		{"a VPN", "wg0", []netlink.Link{vpn, card("eth0", up)}, false},
		{"a VPN, unplugged", "wg0", []netlink.Link{vpn, card("eth0", down)}, true},
	} {
		uplinks := map[string][]netip.Addr{step.holder: {own}}
		delete(uplinks, "")
		c.remember(uplinks)
		if got := c.isLost(step.links); got != step.want {
			t.Errorf("%s: lost = %t, want %t", step.what, got, step.want)
		}
	}
}
