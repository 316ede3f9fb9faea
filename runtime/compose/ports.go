package compose

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// allPorts gives a service an address at which all its ports are reached, regardless of expose, unless it asks for those of its tasks.
func (c *serviceConverter) allPorts(o *v1.Service) {
	if !c.spec.HostNetwork && c.spec.NetworkOf == "" && (c.in.Deploy == nil || c.in.Deploy.EndpointMode != "dnsrr") {
		o.Metadata.Annotate(v1.AnnotationAllPorts, "true")
	}
}

// ports converts published ports. What spec.ports can express is written there.
func (c *serviceConverter) ports() {
	var all []v1.NodePort
	for _, p := range c.in.Ports {
		if n, ok := c.nodePort(p); ok {
			all = append(all, n)
		}
	}
	all = c.joinFamilies(all)
	c.open(all)
	// The library sorts a range as texts, which tears 1-2000 apart. The order stays where it can: it is part of the spec.
	if len(c.spec.NodePorts) > v1.MaxNodePorts {
		slices.SortStableFunc(all, byRange)
		c.spec.Ports, c.spec.NodePorts = nil, nil
		c.open(all)
	}
	if len(c.spec.Ports) > 0 {
		c.spec.VIP = v1.VIPNone // where all ports at one address are not known, names have to resolve to the tasks
	}
}

// joinFamilies makes one port of those that are written for both IPv4 and IPv6.
func (c *serviceConverter) joinFamilies(all []v1.NodePort) (out []v1.NodePort) {
	written, seen := map[v1.NodePort]bool{}, map[v1.NodePort]bool{}
	for _, n := range all {
		written[n] = true
	}
	for _, n := range all {
		both := n
		both.HostIP = ""
		if n.IsIPv6Only() && written[both] {
			n = both
		}
		if !seen[n] {
			out, seen[n] = append(out, n), true
		}
	}
	return out
}

func byRange(a, b v1.NodePort) int {
	return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.HostIP, b.HostIP),
		a.HostPort-b.HostPort, a.TargetPort-b.TargetPort)
}

// open adds ports to the spec.
func (c *serviceConverter) open(all []v1.NodePort) {
	few := len(all) <= v1.MaxPorts
	if !few {
		all = ranges(all)
	}
	for _, n := range all {
		if n.HostIP == "" && n.HostPort != 0 && n.Count == 0 && len(c.spec.Ports) < v1.MaxPorts {
			c.publish(n)
			continue
		}
		c.spec.NodePorts = append(c.spec.NodePorts, n)
		if p := (v1.ServicePort{Port: n.TargetPort, Protocol: n.Protocol}); few && !taken(c.spec.Ports, p) {
			c.spec.Ports = append(c.spec.Ports, p) // for SRV records
		}
	}
}

// nodePort converts a single port, with the defaults left out. It returns false for one that is not opened.
func (c *serviceConverter) nodePort(p types.ServicePortConfig) (n v1.NodePort, ok bool) {
	n.TargetPort = int(p.Target)
	if p.Mode == "host" {
		n.Publish = v1.PublishHost
	}
	here := at("services", c.in.Name, "ports", strconv.Itoa(n.TargetPort))
	first, _, isRange := strings.Cut(p.Published, "-")
	var err error
	if n.HostPort, err = strconv.Atoi(cmp.Or(first, "0")); err != nil {
		c.refuse(here, "%q is neither a port nor a range of ports", p.Published)
	} else if isRange {
		c.warnMinor(here, "is published at %d alone, which leads to all replicas", n.HostPort)
	}
	switch strings.ToLower(p.Protocol) {
	case "", "tcp":
	case "udp":
		n.Protocol = v1.UDP
	default:
		c.refuse(here, "%s cannot be published; tcp and udp can", p.Protocol)
		return n, false
	}
	switch address, err := netip.ParseAddr(strings.Trim(p.HostIP, "[]")); {
	case p.HostIP == "" || address.Unmap() == netip.IPv4Unspecified():
	case address.IsUnspecified():
		n.HostIP = v1.AnyIPv6
	case err != nil:
		c.refuse(here, "%q is not an address; write one like 127.0.0.1", p.HostIP)
		return n, false
	case address.Unmap().Is4():
		n.HostIP = address.Unmap().String()
	case address.IsLoopback():
		c.warnMinor(here, "is not opened at %s, since ports are published for IPv4; programs of a node reach one at 127.0.0.1", address)
		return n, false
	default:
		c.refuse(here, "%s cannot be left out, and ports are published for IPv4; write an address of that kind, or none for all", address)
		return n, false
	}
	return n, true
}

// ranges joins consecutive ports, into which the library has split the ranges of the file.
func ranges(all []v1.NodePort) (out []v1.NodePort) {
	for _, n := range all {
		if len(out) > 0 {
			last := &out[len(out)-1]
			next, count := *last, max(last.Count, 1)
			if next.Count, next.TargetPort = 0, next.TargetPort+count; next.HostPort != 0 {
				next.HostPort += count
			}
			if n == next {
				last.Count = count + 1
				continue
			}
		}
		out = append(out, n)
	}
	return out
}

func taken(all []v1.ServicePort, p v1.ServicePort) bool {
	return slices.ContainsFunc(all, func(q v1.ServicePort) bool { return q.Port == p.Port && q.Protocol == p.Protocol })
}

// publish opens a single port at all addresses.
func (c *serviceConverter) publish(n v1.NodePort) {
	out := v1.ServicePort{Port: n.TargetPort, Protocol: n.Protocol, Publish: cmp.Or(n.Publish, v1.PublishCluster)}
	if taken(c.spec.Ports, out) { // a port of the task at several host ports
		out.Port, out.TargetPort = n.HostPort, out.Port
		for taken(c.spec.Ports, out) {
			out.Port++
		}
	}
	if n.HostPort != out.Port {
		out.HostPort = n.HostPort
	}
	c.spec.Ports = append(c.spec.Ports, out)
}
