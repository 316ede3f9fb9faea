package host

import (
	"net/netip"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// ImagePort is the TCP port at which a node serves images to the others, inside the tunnels.
const ImagePort = 7073

// Firewall knows what the packet filters of this machine do to the traffic of a node.
type Firewall interface {
	// Blocked returns what they drop. It reads memory only, and returns ErrNotReady until the rules were examined for these needs. The host
	// calls OnChange when the result has changed.
	Blocked(Needs) ([]v1.Blockage, error)
}

// Needs decide which traffic a node needs.
type Needs struct {
	Subnet, Tasks netip.Prefix // as in NetworkConfig
	Peers         bool         // there are other nodes
	IngressPorts  [2]int       // 0: none
}

// IngressPortsOf returns the ports that a node reports for its ingress.
func IngressPortsOf(n *v1.Node) (ports [2]int) {
	if n.Status.Ingress != nil {
		copy(ports[:], n.Status.Ingress.Ports)
	}
	return ports
}

// Published has the ports that services open on a node, by service.
type Published struct {
	All     map[string][]v1.NodePort
	Obeying map[string][]v1.PortRange // those at which the firewall decides on other machines
}

// PortWatcher is a Firewall that also examines published ports.
type PortWatcher interface {
	// Bypass returns the setting of the node.
	Bypass() Bypass
	// SetPublished has Blocked also report which of these ports the machine forwards elsewhere.
	SetPublished(Published)
	// Firewalled returns a blockage for each service with ports that the firewall closes to all other machines. It is as
	// current as Blocked.
	Firewalled() []v1.Blockage
}

// Bypass says which published ports are open whatever the firewall of the machine says.
type Bypass string

// The values of Bypass. The zero value is like BypassEarlier.
const (
	BypassEarlier Bypass = "earlier" // those that were published before firewalls decided
	BypassNone    Bypass = "none"
	BypassAll     Bypass = "all"
)

// Includes reports whether ports of a service bypass the firewall.
func (b Bypass) Includes(service *v1.VIPSpec, ports v1.PortRange) bool {
	if b == BypassAll || b == BypassNone {
		return b == BypassAll
	}
	return service.Firewall == nil || slices.ContainsFunc(service.Firewall.Earlier, func(r v1.PortRange) bool { return r.Covers(ports) })
}

// Split returns the exposed ones of these ports of a service: those that the firewall decides on, and the others.
func (b Bypass) Split(service *v1.VIPSpec, ports []v1.NodePort) (obeying, bypassing []v1.PortRange) {
	for _, p := range ports {
		r := p.Range()
		for first := r.First; r.IsExposed() && first <= r.Last; {
			run, bypasses := r.At(first), b.Includes(service, r.At(first))
			for run.Last < r.Last && b.Includes(service, r.At(run.Last+1)) == bypasses {
				run.Last++
			}
			if first = run.Last + 1; bypasses {
				bypassing = append(bypassing, run)
			} else {
				obeying = append(obeying, run)
			}
		}
	}
	return obeying, bypassing
}
