package kubernetes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// These are the limits of v1.Egress.
const (
	maxDestinations = 100
	maxItems        = 16 // ports or exceptions of one destination
)

// egressRule adds a rule to its policy. What cannot be converted is left out, so the result never allows more.
func (c *converter) egressRule(p *networkPolicy, n *yaml.Node, path string) {
	r, ports := c.rule(p, n, path, "to")
	if !isForDNS(r, ports) { // tasks always reach their DNS server
		p.out.rules = append(p.out.rules, r)
	}
	if r.isForAll && len(ports) == 0 {
		p.allowsAll = true
		return
	}
	ranges := r.ranges
	if len(ranges) == 0 {
		return
	}
	// A rule whose ports are all left out has no list, and so allows nothing.
	lists := slices.Collect(slices.Chunk(c.outsidePorts(r.ports, ports, path+".ports"), maxItems))
	if len(ports) == 0 {
		lists = [][]v1.DestinationPort{nil}
	}
	for _, d := range ranges {
		for _, d.Ports = range lists {
			if p.allow = addDestination(p.allow, d); len(p.allow) > maxDestinations {
				c.refuse(n, path, "brings the policy to more than %d destinations; write wider ranges", maxDestinations)
				return
			}
		}
	}
}

// addDestination adds a destination unless the list has it, or is long enough to be refused.
func addDestination(all []v1.Destination, d v1.Destination) []v1.Destination {
	isSame := func(e v1.Destination) bool {
		return e.To == d.To && slices.Equal(e.Except, d.Except) && slices.Equal(e.Ports, d.Ports)
	}
	if len(all) > maxDestinations || slices.ContainsFunc(all, isSame) {
		return all
	}
	return append(all, d)
}

// isDNSPort reports whether an entry of ports is one of the cluster's DNS server, which has 5353 in OpenShift.
func isDNSPort(n *yaml.Node) bool {
	return text(n, "endPort") == "" && slices.Contains([]string{"53", "5353", "dns", "dns-tcp"}, text(n, "port"))
}

// isForDNS reports whether a rule is only for the DNS server of Kubernetes.
func isForDNS(r rule, ports []*yaml.Node) bool {
	namesDNS := func(r requirement) bool { return r.Operator == "In" && slices.Equal(r.Values, []string{"kube-dns"}) }
	hasOtherPeers := slices.ContainsFunc(r.peers, func(p peer) bool { return !slices.ContainsFunc(p.Pods, namesDNS) })
	return !hasOtherPeers || len(ports) > 0 && !slices.ContainsFunc(ports, func(n *yaml.Node) bool { return !isDNSPort(n) })
}

func (c *converter) ipBlock(n *yaml.Node, path string) (d v1.Destination) {
	c.exactly(fields{"cidr": readAfter, "except": readAfter})(n, path)
	whole := c.cidr(cmp.Or(manifest.Child(n, "cidr"), n), path+".cidr")
	if !whole.IsValid() {
		return d
	}
	d.To = whole.String()
	readFirst(n, path, "except", c.each(func(_ int, n *yaml.Node, path string) {
		part := c.cidr(n, path)
		isPart := whole.Contains(part.Addr()) && part.Bits() > whole.Bits()
		if part.IsValid() && !isPart {
			c.refuse(n, path, "%s is not a part of %s", part, whole)
		}
		d.Except = append(d.Except, part.String())
	}))
	if len(d.Except) > maxItems {
		c.refuse(n, path+".except", "has %d entries; at most %d are allowed, so divide the cidr among several ipBlocks",
			len(d.Except), maxItems)
	}
	return d
}

// cidr parses a range. As in Kubernetes, 10.0.0.5/24 means 10.0.0.0/24.
func (c *converter) cidr(n *yaml.Node, path string) netip.Prefix {
	p, err := netip.ParsePrefix(n.Value)
	if err != nil || p.Addr().Is4In6() {
		c.refuse(n, path, "%q is not a range like 192.168.1.0/24, or 192.168.1.5/32 for one address", n.Value)
		return netip.Prefix{}
	}
	return p.Masked()
}

// outsidePorts converts the ports of a rule for destinations outside the cluster, and warns of those that it leaves out.
func (c *converter) outsidePorts(ports []portRange, nodes []*yaml.Node, path string) (all []v1.DestinationPort) {
	for i, p := range ports {
		n, path, numbers := nodes[i], fmt.Sprintf("%s[%d]", path, i), strconv.Itoa(p.first)
		if p.last != p.first {
			numbers += "-" + strconv.Itoa(p.last)
		}
		switch {
		case p.name != "":
			c.warn(n, path+".port", "is left out, so it is not allowed outside the cluster: only pods name their ports; write the number")
		case p.protocol == "SCTP":
			c.warn(n, path, "is left out, so it is not allowed outside the cluster: only TCP and UDP have ports here")
		case p.protocol == v1.UDP:
			all = append(all, v1.DestinationPort(numbers+"/udp"))
		default:
			all = append(all, v1.DestinationPort(numbers))
		}
	}
	return all
}
