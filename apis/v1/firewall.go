package v1

import (
	"fmt"
	"slices"
	"strings"
)

// VIPFirewall says that the firewalls of the nodes decide who reaches the published ports of a service.
type VIPFirewall struct {
	// Earlier are the ports that were published before firewalls decided. They stay open on nodes whose bypass-firewall is earlier.
	Earlier []PortRange `json:"earlier,omitempty"`
}

// PortRange is a run of consecutive ports on nodes.
type PortRange struct {
	// HostIP is the only address with the ports. Empty for all addresses.
	HostIP string `json:"hostIP,omitempty"`
	// First and Last are the numbers at its ends.
	First int `json:"first"`
	Last  int `json:"last"`
	// Protocol is TCP or UDP.
	Protocol Protocol `json:"protocol"`
}

// Range returns the ports that an entry opens on nodes.
func (n NodePort) Range() PortRange {
	return PortRange{HostIP: n.HostIP, First: n.HostPort, Last: n.HostPort + n.Count - 1, Protocol: n.Protocol}
}

// At returns the range with only one of its ports.
func (r PortRange) At(port int) PortRange {
	r.First, r.Last = port, port
	return r
}

// Covers reports whether a range has all ports of another one, at all of its addresses.
func (r PortRange) Covers(o PortRange) bool {
	return r.Protocol == o.Protocol && (r.HostIP == "" || r.HostIP == o.HostIP) && r.First <= o.First && o.Last <= r.Last
}

// IsExposed reports whether other machines could reach the ports over IPv4.
func (r PortRange) IsExposed() bool {
	return r.First != 0 && r.HostIP != AnyIPv6 && !strings.HasPrefix(r.HostIP, "127.")
}

func (r PortRange) String() string {
	text := fmt.Sprintf("%s port %d", r.Protocol, r.First)
	if r.Last != r.First {
		text = fmt.Sprintf("%s ports %d to %d", r.Protocol, r.First, r.Last)
	}
	if r.HostIP != "" {
		text += " of " + r.HostIP
	}
	return text
}

// Published returns the ports that a service opens on nodes, with their numbers.
func (s *VIPSpec) Published() []NodePort {
	all := (&ServiceSpec{Ports: s.Ports}).Published()
	for _, p := range s.NodePorts {
		all = append(all, p.NodePort)
	}
	return slices.DeleteFunc(all, func(p NodePort) bool { return p.HostPort == 0 })
}

// PublishedOn returns those of them that are open on a node.
func (s *VIPSpec) PublishedOn(node string) []NodePort {
	runsThere := slices.ContainsFunc(s.Backends, func(b Backend) bool { return b.Node == node })
	return slices.DeleteFunc(s.Published(), func(p NodePort) bool { return p.Publish == PublishHost && !runsThere })
}

// DescribePorts names the first few ranges.
func DescribePorts(all []PortRange) string {
	const most = 8
	var names []string
	for _, r := range all[:min(len(all), most)] {
		names = append(names, r.String())
	}
	if len(all) > most {
		names = append(names, "and others")
	}
	return strings.Join(names, ", ")
}
