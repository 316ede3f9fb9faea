package v1

import (
	"cmp"
	"net/netip"
	"slices"

	"warren.io/warren/apis/meta"
)

// AnnotationAllPorts with the value "true" makes a service reachable as a container of Docker is: its name has a virtual IP that leads
// every port to its tasks, and to those that are not ready while none is. It goes before vip: None.
const AnnotationAllPorts = "network.warren.io/all-ports"

// HasAllPorts reports whether AnnotationAllPorts is in effect for a service. It needs tasks with a network namespace of their own.
func HasAllPorts(s *Service) bool {
	return s.Metadata.Annotations[AnnotationAllPorts] == "true" && !s.Spec.HostNetwork && s.Spec.NetworkOf == ""
}

// VirtualIP returns the address that the name of the service has, or "".
func (v *VIPSpec) VirtualIP() string { return cmp.Or(v.Address, v.AllPortsAddress) }

// MaxForwarders limits dns.forwarders.
const MaxForwarders = 8

// checkOwnNames checks the fields about names that depend on others.
func (s *ServiceSpec) checkOwnNames(p *meta.Problems, at string) {
	validateAliases(p, at+".taskAliases", s.TaskAliases)
	for i, a := range s.TaskAliases {
		if slices.Contains(s.Aliases, a) {
			p.Add(at+".taskAliases"+index(i), "%q is also an alias; leave out one of them", a)
		}
	}
	if s.HostNetwork && len(s.DNS.Forwarders) > 0 {
		p.Add(at+".dns.forwarders", "have no effect with hostNetwork, whose queries look like those of the node; use nameservers")
	}
}

func (d *DNS) checkForwarders(p *meta.Problems, at string) {
	if len(d.Forwarders) > MaxForwarders {
		p.Add(at, "has %d entries; at most %d are allowed", len(d.Forwarders), MaxForwarders)
	}
	if len(d.Forwarders) > 0 && len(d.Nameservers) > 0 {
		p.Add(at, "have no effect with nameservers, which tasks query instead of their node; leave out one of them")
	}
	for i, text := range d.Forwarders {
		if a, err := netip.ParseAddr(text); err != nil || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" {
			p.Add(at+index(i), "%q is not the address of a server; write one like 9.9.9.9", text)
		}
	}
}
