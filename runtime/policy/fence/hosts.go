package fence

import (
	"net/netip"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Hosts are the names that a task finds in its /etc/hosts. No DNS server learns of them.
type Hosts struct {
	lines   v1.ExtraHosts
	gateway netip.Addr
}

// HostsOf returns those of a task on a node, which may be nil.
func HostsOf(t *v1.Task, node *v1.Node) Hosts {
	h := Hosts{lines: t.Spec.ExtraHosts}
	if node != nil && len(h.lines) > 0 {
		subnet, _ := netip.ParsePrefix(node.Status.Subnet) // a new node has none, and no tasks
		h.gateway = subnet.Addr().Next()
	}
	return h
}

// Lookup returns the first address of a name.
func (h Hosts) Lookup(name string) (_ netip.Addr, found bool) {
	for _, line := range h.lines {
		listed, text, _ := strings.Cut(line, ":")
		if !strings.EqualFold(listed, name) {
			continue
		}
		if text == v1.HostGateway {
			return h.gateway, h.gateway.IsValid()
		}
		address, err := netip.ParseAddr(text)
		return address, err == nil
	}
	return netip.Addr{}, false
}

// WithHosts returns the fence with a further rule for the address of each allowed name that hosts has. The digest of a
// task stays that of the fence as it is written.
func (f Fence) WithHosts(hosts Hosts) Fence {
	if f.Egress == nil {
		return f
	}
	var more []v1.Destination
	for _, d := range f.Egress.Allow {
		if address, found := hosts.Lookup(d.Name()); found {
			more = append(more, v1.Destination{To: address.String(), Ports: d.Ports})
		}
	}
	f.Egress = &v1.Egress{Mode: f.Egress.Mode, Allow: slices.Concat(f.Egress.Allow, more)}
	return f
}
