package network

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"
)

func parse(text string) netip.Addr {
	a, _ := netip.ParseAddr(text)
	return a
}

// machineWith returns a machine with cards like "eth0=10.1.0.5,10.1.0.6", each address in a /24. gateway is the link
// of its default route.
func machineWith(cards, gateway, detected string) machine {
	m := machine{links: map[string][]netip.Addr{}, detected: parse(detected)}
	var all []netip.Addr
	for link := range strings.FieldsSeq(cards) {
		name, addresses, _ := strings.Cut(link, "=")
		m.links[name] = nil
		for text := range strings.FieldsFuncSeq(addresses, func(r rune) bool { return r == ',' }) {
			m.links[name], all = append(m.links[name], parse(text)), append(all, parse(text))
		}
	}
	m.sourceFor = func(to netip.Addr) netip.Addr {
		for _, a := range all {
			if netip.PrefixFrom(a, 24).Contains(to) {
				return a
			}
		}
		return cmp.Or(m.links[gateway]...)
	}
	return m
}

func TestNodeKeepsToItsLink(t *testing.T) {
	const office, lease, plc, modem, v6 = "10.1.0.5", "10.1.0.77", "10.2.0.5", "10.3.0.5", "2001:db8::5"
	const both, unplugged = "eth0=" + office + " eth1=" + plc, "eth0= eth1=" + plc
	at := func(address, link string) home { return home{link, parse(address)} }
	eth0 := at(office, "eth0")
	for _, c := range []struct {
		what       string
		machine    machine
		isAlone    bool
		last, next home
		address    string
	}{
		{"the first start", machineWith(both, "eth0", office), false, home{}, eth0, office},
		{"another manager has moved", machineWith(both, "eth0", plc), false, eth0, eth0, office},
		{"the default route has moved", machineWith(both, "eth1", plc), false, eth0, eth0, office},
		{"a new lease", machineWith("eth0="+lease+" eth1="+plc, "", plc), false, eth0, at(lease, "eth0"), lease},
		{"another site", machineWith("eth0="+modem+" eth1="+plc, "", ""), false, eth0, at(modem, "eth0"), modem},
		{"a second address", machineWith("eth0="+lease+","+office, "", ""), false, eth0, eth0, office},
		{"IPv4 comes after IPv6", machineWith("eth0="+v6+","+office, "", office), false, at(v6, "eth0"), eth0, office},
		{"the cable is pulled", machineWith(unplugged, "", plc), false, eth0, eth0, ""},
		{"only IPv6 is left", machineWith("eth0="+v6+" eth1="+plc, "", plc), false, eth0, eth0, ""},
		{"the cable is in another card", machineWith(unplugged+" eth2="+lease, "eth1", plc), false, eth0, eth0, lease},
		{"a modem has the default route", machineWith(unplugged+" wwan0="+modem, "wwan0", plc), false, eth0, eth0, modem},
		{"the card has joined a bridge", machineWith(unplugged+" br0="+office, "eth1", plc), false, eth0, at(office, "br0"), office},
		{"the card is gone", machineWith("enp1s0="+modem, "", modem), false, eth0, eth0, modem},
		{"the card has another name", machineWith("enp1s0="+lease+" enp2s0="+plc, "", plc), false, eth0, eth0, lease},
		{"after an upgrade", machineWith(both, "eth1", plc), false, at(office, ""), eth0, office},
		{"after --listen has named the link", machineWith(both, "eth1", plc), false, at("", "eth0"), eth0, office},
		{"alone, and the default route has moved", machineWith(both, "eth1", plc), true, eth0, at(plc, "eth1"), plc},
		{"alone, and the cable is pulled", machineWith(unplugged, "", plc), true, eth0, eth0, ""},
	} {
		if address, next := c.machine.choose(c.last, c.isAlone); address != parse(c.address) || next != c.next {
			t.Errorf("%s: the node is at %s and belongs to %v, want %q and %v", c.what, address, next, c.address, c.next)
		}
	}
}
