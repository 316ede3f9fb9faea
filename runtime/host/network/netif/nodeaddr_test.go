package netif

import (
	"net/netip"
	"testing"
	"time"
)

// TestCurrent: --listen names one address, and the machine may have lost it.
func TestCurrent(t *testing.T) {
	own := func(eth0, eth1 string) map[string][]netip.Addr {
		out := map[string][]netip.Addr{"eth0": nil, "eth1": {netip.MustParseAddr(eth1)}}
		if eth0 != "" {
			out["eth0"] = []netip.Addr{netip.MustParseAddr("2001:db8::5"), netip.MustParseAddr(eth0)}
		}
		return out
	}
	const said = "192.0.2.5:7070"
	for _, c := range []struct {
		what, link string
		own        map[string][]netip.Addr
		listen, on string
	}{
		{"as it was said", "", own("192.0.2.5", "10.9.9.9"), said, "eth0"},
		{"another lease", "eth0", own("192.0.2.77", "10.9.9.9"), "192.0.2.77:7070", "eth0"},
		{"no lease yet: another network is none of its own", "eth0", own("", "10.9.9.9"), "", "eth0"},
		{"the cable is in another card", "eth0", own("198.51.100.1", "192.0.2.5"), said, "eth1"},
		{"nobody knows which card it was", "", own("192.0.2.77", "10.9.9.9"), "", ""},
	} {
		if listen, on := CurrentNodeAddress(said, c.link, c.own); listen != c.listen || on != c.on {
			t.Errorf("%s: listens at %q of %q, want %q of %q", c.what, listen, on, c.listen, c.on)
		}
	}
	for listen, one := range map[string]bool{said: true, "[2001:db8::5]:7070": true, "0.0.0.0:7070": false, ":7070": false, "127.0.0.1:7070": false, "n1.example.com:7070": false, "": false} {
		if FixedNodeAddress(listen).IsValid() != one {
			t.Errorf("--listen %q names one address of this machine: %t", listen, !one)
		}
	}
}

// TestWaitIPv4: a machine that has IPv6 only does not wait as long as one whose network is not up yet.
func TestWaitIPv4(t *testing.T) {
	four, six := netip.MustParseAddr("192.0.2.5"), netip.MustParseAddr("2001:db8::5")
	for _, c := range []struct {
		what string
		own  map[string][]netip.Addr
		want time.Duration
	}{
		{"no card", nil, 0},
		{"a card without addresses", map[string][]netip.Addr{"eth0": nil}, maxWait},
		{"IPv6 only", map[string][]netip.Addr{"eth0": {six}, "eth1": nil}, maxWaitIPv4},
		{"both", map[string][]netip.Addr{"eth0": {six, four}}, 0},
	} {
		if got := waitIPv4(c.own); got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}
