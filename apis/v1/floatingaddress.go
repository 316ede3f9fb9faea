package v1

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
)

// FloatingAddress is an IP address of the local network that is held by one healthy node at a time.
type FloatingAddress = meta.Resource[FloatingAddressSpec, FloatingAddressStatus]

// FloatingAddressSpec says which address floats, and among which nodes.
type FloatingAddressSpec struct {
	// Address is an unused IPv4 address of the nodes' network, like 192.168.1.50.
	Address string `json:"address"`
	// Nodes selects the nodes that may hold the address. Default: all nodes on its network.
	Nodes NodeSelector `json:"nodes,omitzero"`
	// Service makes the address prefer nodes that have a ready task of this service. A port with publish: Host needs that.
	Service string `json:"service,omitempty"`
}

// FloatingAddressStatus is written by the leader. The nodes elect the holder among themselves.
type FloatingAddressStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Node holds the address.
	Node string `json:"node,omitempty"`
	// Standby are the healthy nodes that would take it over.
	Standby []string `json:"standby,omitempty"`
	// MissingIngress has the nodes that are a last resort because an Ingress does not select them, each with the name
	// of that Ingress.
	MissingIngress map[string]string `json:"missingIngress,omitempty"`
	// Conditions: Ready is True while exactly one node holds the address and that node is healthy.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// Kind implements meta.Spec.
func (*FloatingAddressSpec) Kind() string { return "FloatingAddress" }

// Default implements meta.Spec.
func (*FloatingAddressSpec) Default() {}

// Validate implements meta.Spec.
func (s *FloatingAddressSpec) Validate(p *meta.Problems, at string) {
	a, err := netip.ParseAddr(s.Address)
	switch prefix, _ := netip.ParsePrefix(s.Address); {
	case s.Address == "":
		p.Add(at+".address", "is required, like 192.168.1.50")
	case prefix.Addr().Is4():
		p.Add(at+".address", "%q has a prefix length; write %s, and the nodes find its network", s.Address, prefix.Addr())
	case a.Is6() || prefix.IsValid():
		p.Add(at+".address", "%q is an IPv6 address; only IPv4 addresses can float", s.Address)
	case err != nil:
		p.Add(at+".address", "%q is not an IPv4 address; write one like 192.168.1.50", s.Address)
	case !a.IsGlobalUnicast():
		p.Add(at+".address", "%s cannot be the address of a machine; write an unused one of the nodes' network", a)
	}
	s.Nodes.check(p, at+".nodes")
	if why := meta.CheckName(s.Service); s.Service != "" && why != "" {
		p.Add(at+".service", "%s", why)
	}
}

func floatingAddressClaims(o meta.Object) []meta.Claim {
	return []meta.Claim{{At: "spec.address", What: "address " + o.(*FloatingAddress).Spec.Address}}
}

var floatingAddressColumns = []meta.Column{
	column("ADDRESS", func(a *FloatingAddress, _ time.Time) string { return a.Spec.Address }),
	column("STATUS", func(a *FloatingAddress, _ time.Time) string {
		if ready := a.Status.Conditions.Find(ConditionReady); ready.Status != meta.True {
			return cmp.Or(ready.Reason, "Pending")
		}
		return ConditionReady
	}),
	column("NODE", func(a *FloatingAddress, _ time.Time) string { return cmp.Or(a.Status.Node, "-") }),
	column("STANDBY", func(a *FloatingAddress, _ time.Time) string { return strconv.Itoa(len(a.Status.Standby)) }),
	column("AGE", func(a *FloatingAddress, now time.Time) string { return Age(a.Metadata.Created, now) }),
}

// FloatingAddressKind describes the kind FloatingAddress.
var FloatingAddressKind = meta.Define[FloatingAddressSpec, FloatingAddressStatus](meta.Kind{Plural: "floatingaddresses", Short: []string{"fip"},
	Columns: floatingAddressColumns, UserWrites: true, Claims: floatingAddressClaims})

// NodeFloatingAddress is what a node reports about a FloatingAddress.
type NodeFloatingAddress struct {
	// Name and UID are those of the FloatingAddress, and Generation that of the spec that the report is about.
	Name       string `json:"name"`
	UID        int64  `json:"uid,omitempty"`
	Generation int64  `json:"generation,omitempty"`
	// State is Holding, Standby or Unable.
	State FloatingState `json:"state,omitempty"`
	// Problem says why the node is Unable, or else why it holds the address only if no other node can.
	Problem string `json:"problem,omitempty"`
	// Link is the network interface for the address, and MAC its hardware address.
	Link string `json:"link,omitempty"`
	MAC  string `json:"mac,omitempty"`
	// Answering is the hardware address that answers for the address, as a standby hears it.
	Answering string `json:"answering,omitempty"`
}

// FloatingState is what a node does for a FloatingAddress.
type FloatingState string

// The values of FloatingState.
const (
	FloatingHolding FloatingState = "Holding"
	FloatingStandby FloatingState = "Standby" // takes the address when nothing answers for it
	FloatingUnable  FloatingState = "Unable"
)

// FloatingReport returns what a node reports about the present spec of an address. Its State is empty if there is no such report.
func FloatingReport(n *Node, a *FloatingAddress) NodeFloatingAddress {
	for _, r := range n.Status.FloatingAddresses {
		if r.Name == a.Metadata.Name && r.UID == a.Metadata.UID && r.Generation == a.Metadata.Generation {
			return r
		}
	}
	return NodeFloatingAddress{}
}

// NodeWithAddress returns the name of a node that has an address as its own, or "".
func NodeWithAddress(nodes []*Node, address netip.Addr) string {
	has := func(endpoint string) bool {
		at, err := netip.ParseAddrPort(endpoint)
		return err == nil && at.Addr() == address
	}
	for _, n := range nodes {
		if slices.ContainsFunc(n.Status.Endpoints, has) {
			return n.Metadata.Name
		}
	}
	return ""
}

// FloatingSummary says what a node does for an address that selects it, in words that follow its name.
func FloatingSummary(n *Node, a *FloatingAddress) string {
	switch r := FloatingReport(n, a); {
	case n.Status.State == NodeSuspect || n.Status.State == NodeDown:
		return "is " + string(n.Status.State)
	case r.State == FloatingUnable:
		return "cannot hold it: " + r.Problem
	case r.State == FloatingHolding && r.Problem != "":
		return "holds it as a last resort: " + r.Problem
	case r.State == FloatingHolding:
		return "holds it on " + r.Link + " (" + r.MAC + ")"
	case r.State == FloatingStandby && r.Problem != "":
		return "stands by as a last resort: " + r.Problem
	case r.State == FloatingStandby:
		return "stands by on " + r.Link + " (" + r.MAC + ")"
	}
	return "has not reported yet"
}
