package v1

import (
	"net/netip"
	"slices"

	"warren.io/warren/apis/meta"
)

// DefaultInput implements meta.InputDefaulter. Networks that a manifest omits stay empty until Prepare: the default
// would renumber a cluster that has others.
func (s *ClusterSpec) DefaultInput() {
	tasks, services := s.TaskNetwork, s.ServiceNetwork
	s.Default()
	s.TaskNetwork, s.ServiceNetwork = tasks, services
}

// checkNetworkChange reports new networks to which the nodes and services cannot move.
func checkNetworkChange(old, new meta.Object, list func(kind string) []meta.Object, p *meta.Problems) {
	was, is := old.(*Cluster).Spec, new.(*Cluster).Spec
	was.Default()
	if network, err := netip.ParsePrefix(is.TaskNetwork); err == nil && is.TaskNetwork != was.TaskNetwork {
		const at = "spec.taskNetwork"
		nodes := list("Node")
		checkNodesFollow(p, at, network, nodes)
		if room := 1<<(24-network.Bits()) - 1; room < len(nodes) {
			p.Add(at, "%s is too small: it has subnets for %d of the %d nodes; use a larger network", network, room, len(nodes))
		}
	}
	if network, err := netip.ParsePrefix(is.ServiceNetwork); err == nil && is.ServiceNetwork != was.ServiceNetwork {
		const at = "spec.serviceNetwork"
		checkNodesFollow(p, at, network, list("Node"))
		vips := slices.DeleteFunc(list("VIP"), func(o meta.Object) bool { return o.(*VIP).Spec.VirtualIP() == "" })
		if room := 1<<(32-network.Bits()) - 2; room < len(vips) {
			p.Add(at, "%s is too small: it has room for %d of the %d virtual IPs; use a larger network",
				network, room, len(vips))
		}
	}
}

// checkNodesFollow reports the first node that could not use a new network.
func checkNodesFollow(p *meta.Problems, at string, network netip.Prefix, nodes []meta.Object) {
	for _, o := range nodes {
		n := o.(*Node)
		for _, text := range append([]string{n.Status.Address}, n.Status.Endpoints...) {
			if endpoint, err := netip.ParseAddrPort(text); err == nil && network.Contains(endpoint.Addr()) {
				p.Add(at, "%s contains %s, the address of node %s; use a network that no machine is in",
					network, endpoint.Addr(), n.Metadata.Name)
				return
			}
		}
	}
}
