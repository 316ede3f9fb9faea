package nodes

import (
	"encoding/binary"
	"net/netip"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// renumber gives nodes new subnets if n has one of an earlier task network, and reports whether it has changed any.
// They move in one commit, so that no node loses its peers in between, and keep their order, which selects the relay.
func renumber(tx *control.Tx, n *v1.Node) (changed bool) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return false
	}
	network, err := netip.ParsePrefix(cluster.Spec.TaskNetwork)
	if err != nil || !hasStaleSubnet(n, network) {
		return false
	}
	nodes := control.List[v1.Node](tx)
	free := freeSubnets(network, nodes)
	if len(free) == 0 {
		return false
	}
	stale := slices.DeleteFunc(slices.Clone(nodes), func(n *v1.Node) bool { return !hasStaleSubnet(n, network) })
	slices.SortStableFunc(stale, func(a, b *v1.Node) int { return subnetOf(a).Addr().Compare(subnetOf(b).Addr()) })
	for i, n := range stale[:min(len(stale), len(free), tx.Room())] {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Subnet = free[i] })
	}
	tx.Event(cluster, "Renumbered", "nodes have got subnets of %s, and restart their tasks", network)
	return true
}

func subnetOf(n *v1.Node) netip.Prefix {
	subnet, _ := netip.ParsePrefix(n.Status.Subnet)
	return subnet
}

// hasStaleSubnet reports whether a node has a subnet that it could not get of a network.
func hasStaleSubnet(n *v1.Node, network netip.Prefix) bool {
	subnet := subnetOf(n)
	if !subnet.IsValid() {
		return false
	}
	if !network.Contains(subnet.Addr()) {
		return true
	}
	number := (binary.BigEndian.Uint32(subnet.Addr().AsSlice()) - binary.BigEndian.Uint32(network.Addr().AsSlice())) >> 8
	return number < 1 || number > maxNodes
}

// freeSubnets returns the unused /24 subnets of a network, the lowest first. The very first belongs to the mesh.
func freeSubnets(network netip.Prefix, nodes []*v1.Node) (free []string) {
	taken := make(map[string]bool, len(nodes))
	for _, n := range nodes {
		taken[n.Status.Subnet] = true
	}
	subnet := netip.PrefixFrom(network.Addr(), 24)
	for range maxNodes {
		subnet = nextSubnet(subnet)
		if text := subnet.String(); network.Contains(subnet.Addr()) && !taken[text] {
			free = append(free, text)
		}
	}
	return free
}
