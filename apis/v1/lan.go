package v1

import (
	"net"
	"net/netip"
	"strings"

	"warren.io/warren/apis/meta"
)

// LANInterface gives a task an address of its own on a local network of its node, through a macvlan link.
type LANInterface struct {
	// Address is the IPv4 address with the length of its subnet, such as 192.168.1.50/24.
	Address string `json:"address"`
	// Parent is the node's link to that network, such as eth0. Default: the link that has an address in the subnet.
	Parent string `json:"parent,omitempty"`
	// Gateway is the router of that network. Default: the task reaches other networks through its node.
	Gateway string `json:"gateway,omitempty"`
	// MAC is the hardware address, such as 02:42:c0:a8:01:32. Default: derived from the address.
	MAC string `json:"mac,omitempty"`
	// Exclusive leaves the task no way out but its LANs: it cannot connect to nodes or through them, and publishes no
	// ports. It still resolves names, and reaches the services of its networks.
	Exclusive bool `json:"exclusive,omitempty"`
}

// HardwareAddr returns the MAC of the link, or nil if the interface is invalid. The default is that of Docker before
// 28, so that the neighbours of a migrated container notice nothing.
func (l *LANInterface) HardwareAddr() net.HardwareAddr {
	if address, err := netip.ParsePrefix(l.Address); err == nil && l.MAC == "" {
		return append(net.HardwareAddr{0x02, 0x42}, address.Addr().AsSlice()...)
	}
	mac, _ := net.ParseMAC(l.MAC)
	return mac
}

const maxLANInterfaces = 8

var linkNameForm = meta.Pattern(`^[^\s/:\x00]{1,15}$`)

func (l *LANInterface) validate(p *meta.Problems, at string) {
	address, err := netip.ParsePrefix(l.Address)
	if err != nil || !isHostOfSubnet(address) {
		p.Add(at+".address", "%q is not the IPv4 address of a machine with its subnet; write it like 192.168.1.50/24", l.Address)
		return
	}
	if l.Parent != "" && !linkNameForm().MatchString(l.Parent) {
		p.Add(at+".parent", "%q is not the name of a link; write one like eth0", l.Parent)
	}
	gateway, _ := netip.ParseAddr(l.Gateway)
	isNeighbour := address.Contains(gateway) && gateway != address.Addr()
	if l.Gateway != "" && !isNeighbour {
		p.Add(at+".gateway", "%q is not another address in %s", l.Gateway, address.Masked())
	}
	if l.MAC != "" && !isUnicastMAC(l.MAC) {
		p.Add(at+".mac", "%q is not a unicast MAC address; write one like 02:42:c0:a8:01:32", l.MAC)
	}
}

// isHostOfSubnet reports whether a machine can have an IPv4 address. The first and the last of a subnet are reserved.
func isHostOfSubnet(p netip.Prefix) bool {
	a := p.Addr()
	isUnicast := a.IsGlobalUnicast() || a.IsLinkLocalUnicast()
	isReserved := p.Bits() < 31 && (a == p.Masked().Addr() || !p.Contains(a.Next()))
	return a.Is4() && isUnicast && !isReserved
}

func isUnicastMAC(text string) bool {
	mac, _ := net.ParseMAC(text)
	return len(mac) == 6 && mac[0]&1 == 0 && [6]byte(mac) != [6]byte{}
}

// checkLAN checks the addresses on local networks, each of which only one task can have.
func (s *ServiceSpec) checkLAN(p *meta.Problems, at string) {
	severalTasks := s.Mode == Global || s.Replicas != nil && *s.Replicas > 1
	switch {
	case len(s.LAN) == 0:
	case len(s.LAN) > maxLANInterfaces:
		p.Add(at, "has %d entries; at most %d are allowed", len(s.LAN), maxLANInterfaces)
	case severalTasks:
		p.Add(at, "has addresses for one task, and the service has several; write a service with one replica for each address")
	case s.HostNetwork || s.NetworkOf != "":
		p.Add(at, "needs a network namespace of the task's own; leave out hostNetwork and networkOf")
	}
	seen := map[netip.Addr]bool{}
	for i := range s.LAN {
		s.LAN[i].validate(p, at+index(i))
		if s.LAN[i].Exclusive && len(s.Published()) > 0 {
			p.Add(at+index(i)+".exclusive", "keeps the task from answering at published ports; leave one of them out")
		}
		if address, err := netip.ParsePrefix(s.LAN[i].Address); err == nil {
			if seen[address.Addr()] {
				p.Add(at+index(i)+".address", "%s is listed twice", address.Addr())
			}
			seen[address.Addr()] = true
		}
	}
}

// lanClaims keeps FloatingAddresses from the LAN addresses of a service. Services share the claim, since the scheduler
// lets them take turns, as after a rename.
func (s *ServiceSpec) lanClaims() (all []meta.Claim) {
	for i, l := range s.LAN {
		address, _, _ := strings.Cut(l.Address, "/")
		all = append(all, meta.Claim{At: "spec.lan" + index(i) + ".address", What: "address " + address, Shared: true})
	}
	return all
}
