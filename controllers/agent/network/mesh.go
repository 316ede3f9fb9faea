// Package network configures the network of a node: its mesh, the routes to services and its floating addresses. It also
// reports what blocks them.
package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file connects a node to the other nodes: it publishes the node's own endpoints, and configures the host with those of its peers.

// MeshName is the name of the controller.
const MeshName = "agent/overlay"

// meshRetry is the wait after the host failed while there was something to publish.
const meshRetry = 2 * time.Second

// Mesh works on its own node.
type Mesh struct {
	Node string
	Role v1.Role
	Mesh host.Mesh
}

// Contract implements control.Controller.
func (Mesh) Contract() control.Contract {
	return control.Contract{
		Name: MeshName, Runs: control.OnEveryNode,
		Reads:  []control.Input{{Kind: "Node"}, {Kind: "Cluster"}},
		Writes: []string{"Node.status.{publicKey,endpoints,sees}"},
	}
}

// Reconcile implements control.Controller.
func (c Mesh) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	n, known := control.Get[v1.Node](tx, c.Node)
	if !ok || !known {
		return control.Result{}, nil
	}
	all := control.List[v1.Node](tx)
	state := c.Mesh.Mesh()
	told := n.Status
	told.PublicKey, told.Endpoints = state.PublicKey, texts(state.Endpoints)
	if told.Sees = nil; c.Role == v1.RoleManager {
		told.Sees = observeOthers(n, all, state.Peers)
	}
	room := tx.Room()
	control.Modify(tx, n, func(n *v1.Node) {
		n.Status.PublicKey, n.Status.Endpoints, n.Status.Sees = told.PublicKey, told.Endpoints, told.Sees
	})
	if n.Status.Subnet == "" {
		return control.Result{}, nil
	}
	want, err := meshConfig(cluster, n, all)
	if err == nil {
		err = c.Mesh.SetMesh(ctx, want)
	}
	switch {
	case err == nil:
		return control.Result{}, nil
	case tx.Room() < room: // an error would undo the writes, which other nodes may need
		return control.Result{After: meshRetry}, nil
	}
	return control.Result{}, fmt.Errorf("join Node/%s with the others: %w", c.Node, err)
}

// meshConfig returns the configuration of n.
func meshConfig(cluster *v1.Cluster, n *v1.Node, all []*v1.Node) (host.MeshConfig, error) {
	network, err := netip.ParsePrefix(cluster.Spec.TaskNetwork)
	if err != nil {
		return host.MeshConfig{}, err
	}
	subnet, err := netip.ParsePrefix(n.Status.Subnet)
	if err != nil {
		return host.MeshConfig{}, err
	}
	w := host.MeshConfig{Known: n.Status.PublicKey, Network: network, Subnet: subnet, Address: v1.MeshAddress(cluster.Spec.TaskNetwork, n.Status.Subnet),
		Relay: relay(all), BehindNAT: len(observedEndpoints(n, all)) > 0}
	if w.Relay == n.Metadata.Name {
		w.Relay = ""
	}
	for _, o := range all {
		subnet, err := netip.ParsePrefix(o.Status.Subnet)
		address := v1.MeshAddress(cluster.Spec.TaskNetwork, o.Status.Subnet)
		if o.Metadata.Name == n.Metadata.Name || err != nil || !address.IsValid() || !ownsKey(o, all) {
			continue
		}
		w.Peers = append(w.Peers, host.MeshPeer{Name: o.Metadata.Name, PublicKey: o.Status.PublicKey, Address: address, Subnet: subnet, Endpoints: endpoints(o, all),
			BehindNAT: len(observedEndpoints(o, all)) > 0})
	}
	return w, nil
}

// ownsKey reports whether a node is the first with its key. Otherwise it could take the place of an older node by publishing its key.
func ownsKey(n *v1.Node, all []*v1.Node) bool {
	for _, o := range all {
		if o.Status.PublicKey == n.Status.PublicKey && o.Metadata.UID < n.Metadata.UID {
			return false
		}
	}
	return n.Status.PublicKey != ""
}

// relay returns the node that relays packets between nodes that cannot reach each other directly. It is the same on all nodes: the
// first live manager, if possible one that is not behind NAT.
func relay(all []*v1.Node) string {
	var best *v1.Node
	var bestSubnet netip.Prefix
	hidden := func(n *v1.Node) bool { return len(observedEndpoints(n, all)) > 0 }
	for _, n := range all {
		subnet, err := netip.ParsePrefix(n.Status.Subnet)
		if err != nil || n.Status.Role != v1.RoleManager || n.Status.State == v1.NodeDown || n.Status.PublicKey == "" {
			continue
		}
		if best == nil || hidden(best) && !hidden(n) || hidden(best) == hidden(n) && subnet.Addr().Less(bestSubnet.Addr()) {
			best, bestSubnet = n, subnet
		}
	}
	if best == nil {
		return ""
	}
	return best.Metadata.Name
}

// endpoints returns where a node may be reached. Endpoints that managers have observed come first, since behind NAT the node's own
// endpoints only work for its neighbours.
func endpoints(n *v1.Node, all []*v1.Node) (out []netip.AddrPort) {
	for _, text := range append(observedEndpoints(n, all), n.Status.Endpoints...) {
		at, err := netip.ParseAddrPort(text)
		if err == nil && !slices.Contains(out, at) {
			out = append(out, at)
		}
	}
	return out
}

// observedEndpoints returns the endpoints that managers have observed for a node and that it does not know itself.
func observedEndpoints(n *v1.Node, all []*v1.Node) (out []string) {
	for _, o := range all {
		for _, s := range o.Status.Sees {
			if s.Node == n.Metadata.Name && !slices.Contains(out, s.Endpoint) {
				out = append(out, s.Endpoint)
			}
		}
	}
	return out
}

// observeOthers returns nodes that this manager sees at other endpoints than they know themselves. Observations are kept until there
// are new ones, even over a restart.
func observeOthers(n *v1.Node, all []*v1.Node, peers []host.PeerState) (out []v1.Sighting) {
	at := map[string]netip.AddrPort{}
	for _, s := range n.Status.Sees {
		at[s.Node], _ = netip.ParseAddrPort(s.Endpoint)
	}
	for _, p := range peers {
		if p.Endpoint.IsValid() {
			at[p.Name] = p.Endpoint
		}
	}
	for _, o := range all {
		if seen := at[o.Metadata.Name]; seen.IsValid() && o != n && !knows(o, seen) {
			out = append(out, v1.Sighting{Node: o.Metadata.Name, Endpoint: seen.String()})
		}
	}
	return out
}

// knows reports whether a node has published an endpoint. For IPv6 the same network is enough: a machine sends from another address
// than it listens on.
func knows(n *v1.Node, seen netip.AddrPort) bool {
	for _, text := range n.Status.Endpoints {
		at, err := netip.ParseAddrPort(text)
		if err != nil || at.Port() != seen.Port() {
			continue
		}
		network, err := at.Addr().Prefix(64)
		if at == seen || err == nil && at.Addr().Is6() && network.Contains(seen.Addr()) {
			return true
		}
	}
	return false
}

func texts(all []netip.AddrPort) (out []string) {
	for _, a := range all {
		out = append(out, a.String())
	}
	return out
}
