package v1

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
)

// NodePort publishes a port or a range of ports on nodes. Unlike a ServicePort, it can name an address.
type NodePort struct {
	// TargetPort is the port on which the tasks listen.
	TargetPort int `json:"targetPort" project:"confined"`
	// HostPort is the port on the nodes. Default: the cluster chooses one from 30000 to 32767, and keeps it for the life of the service.
	HostPort int `json:"hostPort,omitempty" project:"confined"`
	// HostIP opens the port on this address only, such as 127.0.0.1, on the nodes that have the address. "::" opens it on IPv6
	// only. Default: all addresses.
	HostIP string `json:"hostIP,omitempty" project:"confined"`
	// Count is the number of consecutive ports, starting at HostPort and TargetPort. Default 1.
	Count int `json:"count,omitempty" project:"confined"`
	// Protocol is TCP or UDP. Default TCP.
	Protocol Protocol `json:"protocol,omitempty" project:"confined"`
	// Publish is where the port is open. Cluster opens it on every node and forwards to any task. Host opens it on each node that runs a task and
	// forwards to that task. Default Cluster.
	Publish PublishMode `json:"publish,omitempty" project:"confined"`
}

// AnyIPv6 is the hostIP of a port that is closed on IPv4, and open on the nodes that publish ports on IPv6.
const AnyIPv6 = "::"

// IsIPv6Only reports whether the port is closed on IPv4.
func (n NodePort) IsIPv6Only() bool { return n.HostIP == AnyIPv6 }

// OpenPort is a NodePort with its number on the nodes. That is 0 if the cluster has none left to choose.
type OpenPort struct {
	NodePort
	// Chosen is set if the cluster has chosen the number.
	Chosen bool `json:"chosen,omitempty"`
}

// The ports among which the cluster chooses. They are below those that Linux gives to clients.
const (
	FirstChosenPort = 30000
	LastChosenPort  = 32767
)

// Limits of nodePorts: the entries of a service, the ports in all of them, and those in one entry without a number.
const (
	MaxNodePorts     = 64
	MaxNodePortCount = 32768
	MaxChosenCount   = 1000
)

// ByHostPort indexes services by the ports that they name, and VIPs by those that were chosen for them, as decimal numbers. It only has
// those from FirstChosenPort to LastChosenPort.
const ByHostPort = "hostPort"

// Bounds implements meta.Bounded.
func (*NodePort) Bounds() map[string]map[string]any {
	return map[string]map[string]any{"targetPort": {"minimum": 1, "maximum": 65535}, "hostPort": {"minimum": 0, "maximum": 65535},
		"count": {"minimum": 0, "maximum": MaxNodePortCount}, "hostIP": {"pattern": "^(" + ipv4Pattern + "|::)$"}}
}

func (n *NodePort) setDefaults() {
	n.Count, n.Protocol, n.Publish = cmp.Or(n.Count, 1), cmp.Or(n.Protocol, TCP), cmp.Or(n.Publish, PublishCluster)
}

func (n *NodePort) validate(p *meta.Problems, at string) {
	port := ServicePort{Port: 1, TargetPort: n.TargetPort, Protocol: n.Protocol, Publish: n.Publish, HostPort: cmp.Or(n.HostPort, 1)}
	port.validate(p, at)
	switch first := max(n.HostPort, n.TargetPort); {
	case n.Count < 1 || n.Count > MaxNodePortCount:
		p.Add(at+".count", "%d is out of range; 1 to %d are allowed", n.Count, MaxNodePortCount)
	case n.HostPort == 0 && n.Count > MaxChosenCount:
		p.Add(at+".count", "%d ports are too many for the cluster to choose; write a hostPort, or at most %d", n.Count, MaxChosenCount)
	case first <= 65535 && first+n.Count-1 > 65535:
		p.Add(at+".count", "%d ports starting at %d would exceed port 65535", n.Count, first)
	}
	a, _ := netip.ParseAddr(n.HostIP)
	isOfMachine := a.Is4() && !a.IsUnspecified() && !a.IsMulticast()
	if n.HostIP != "" && !n.IsIPv6Only() && !isOfMachine {
		p.Add(at+".hostIP", "%q is not an IPv4 address of a machine; write one like 127.0.0.1, or leave it out for all addresses", n.HostIP)
	}
}

// overlaps reports whether two entries with numbers open the same port at the same address.
func (n NodePort) overlaps(o NodePort) bool {
	return n.HostPort != 0 && o.HostPort != 0 && n.Protocol == o.Protocol && (n.HostIP == o.HostIP || n.HostIP == "" || o.HostIP == "") &&
		n.HostPort < o.HostPort+o.Count && o.HostPort < n.HostPort+n.Count
}

// String returns the ports on the nodes: 8080, 127.0.0.1:5000-5099/UDP.
func (n NodePort) String() string {
	text := FormatPortRange(n.HostPort, n.Count)
	if n.HostPort == 0 {
		text = "auto"
	}
	if n.HostIP != "" {
		text = net.JoinHostPort(n.HostIP, text)
	}
	if n.Protocol == UDP {
		text += "/UDP"
	}
	return text
}

// FormatPortRange formats consecutive ports: 80, 5000-5099.
func FormatPortRange(first, count int) string {
	if count <= 1 {
		return strconv.Itoa(first)
	}
	return fmt.Sprintf("%d-%d", first, first+count-1)
}

// Published returns all that a service publishes: nodePorts, and then the published ones of ports.
func (s *ServiceSpec) Published() []NodePort {
	all := slices.Clone(s.NodePorts)
	for _, p := range s.Ports {
		if p.Publish != "" {
			all = append(all, p.nodePort())
		}
	}
	return all
}

// nodePort returns what a published port opens on nodes.
func (p ServicePort) nodePort() NodePort {
	return NodePort{TargetPort: p.TargetPort, HostPort: p.HostPort, Count: 1, Protocol: p.Protocol, Publish: p.Publish}
}

func (s *ServiceSpec) checkNodePorts(p *meta.Problems, at string) {
	if len(s.NodePorts) > MaxNodePorts {
		p.Add(at, "has %d entries; at most %d are allowed", len(s.NodePorts), MaxNodePorts)
		return
	}
	switch {
	case len(s.NodePorts) == 0:
		return
	case s.HostNetwork:
		p.Add(at, "have no effect with hostNetwork, where tasks listen on ports of their node themselves; leave them out")
	case s.Internal:
		p.Add(at, "have no effect with internal, where tasks cannot answer clients outside; leave one of them out")
	case s.NetworkOf != "":
		p.Add(at, "have no effect with networkOf; write them in service %s", s.NetworkOf)
	}
	all, total := s.Published(), 0
	for i, n := range s.NodePorts {
		n.validate(p, at+index(i))
		if j := slices.IndexFunc(all[i+1:], n.overlaps); j >= 0 {
			p.Add(at+index(i)+".hostPort", "%s is also published as %s", n, all[i+1+j])
		}
		total += n.Count
	}
	if total > MaxNodePortCount {
		p.Add(at, "add up to %d ports; at most %d are allowed", total, MaxNodePortCount)
	}
}

// appendClaims adds a claim for each port. One at a single address conflicts with the same port at all addresses, but not at another one.
func (n NodePort) appendClaims(all []meta.Claim, at string) []meta.Claim {
	for port := n.HostPort; n.HostPort > 0 && port < n.HostPort+min(n.Count, MaxNodePortCount); port++ {
		shared := n.Publish == PublishHost
		what := fmt.Sprintf("%s port %d", n.Protocol, port)
		all = append(all, meta.Claim{At: at, What: what + " of the nodes", Shared: shared || n.HostIP != ""})
		if n.HostIP != "" {
			all = append(all, meta.Claim{At: at, What: what + " at " + n.HostIP, Shared: shared})
		}
	}
	return all
}

// vipClaims returns the ports that were chosen for a service, so that no other one takes them away by naming them.
func vipClaims(o meta.Object) (all []meta.Claim) {
	for i, n := range o.(*VIP).Spec.NodePorts {
		if n.Chosen {
			n.HostIP, n.Publish = "", PublishCluster
			all = n.appendClaims(all, "spec.nodePorts"+index(i)+".hostPort")
		}
	}
	return all
}

func (n NodePort) appendIndex(all []meta.IndexEntry) []meta.IndexEntry {
	for port := max(n.HostPort, FirstChosenPort); port < min(n.HostPort+n.Count, LastChosenPort+1); port++ {
		all = append(all, meta.IndexEntry{Index: ByHostPort, Value: strconv.Itoa(port)})
	}
	return all
}
