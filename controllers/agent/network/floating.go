package network

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file makes a node a candidate for the floating addresses that select it, and reports its state for each. The
// candidates elect the holder on the local network, so failover needs no manager.

// FloatingName is the name of the controller. The host enqueues it when the state of an address or of a task changes.
const FloatingName = "agent/floating"

// floatingRetry is the wait while the host has not looked at its tasks yet.
const floatingRetry = time.Second

// Floating works on its own node.
type Floating struct {
	Node  string
	Host  host.FloatingAddresses // nil: nothing is done
	Tasks host.Tasks
}

// Contract implements control.Controller.
func (Floating) Contract() control.Contract {
	return control.Contract{
		Name: FloatingName, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "FloatingAddress"}, {Kind: "Cluster"},
			{Kind: "Node", Dependents: ifUsed}, {Kind: "Task", Dependents: ifUsed}, {Kind: "VIP", Dependents: ifUsed}},
		Writes: []string{"Node.status.floatingAddresses"},
	}
}

// ifUsed returns the single item if there is a floating address.
func ifUsed(s *control.Snapshot, _ meta.Key) (items []string) {
	s.Each(v1.FloatingAddressKind.Name, func(meta.Object) bool {
		items = []string{""}
		return false
	})
	return items
}

// Reconcile implements control.Controller.
func (c Floating) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	if c.Host == nil {
		return control.Result{}, nil
	}
	n, known := control.Get[v1.Node](tx, c.Node)
	all := control.List[v1.FloatingAddress](tx)
	if !known || len(all) == 0 && len(n.Status.FloatingAddresses) == 0 {
		c.Host.SetFloating(nil)
		return control.Result{}, nil
	}
	nodes := control.List[v1.Node](tx)
	var reports []v1.NodeFloatingAddress
	var want []host.FloatingAddress
	for _, a := range all {
		address, err := netip.ParseAddr(a.Spec.Address)
		if err != nil || !address.Is4() || !a.Metadata.Deleted.IsZero() || a.Spec.Nodes.Parse().FirstUnmet(n) != "" {
			continue
		}
		problem, err := c.problem(ctx, tx, n, a)
		if errors.Is(err, host.ErrNotReady) {
			return control.Result{After: floatingRetry}, nil
		} else if err != nil {
			return control.Result{}, err
		}
		r := v1.NodeFloatingAddress{Name: a.Metadata.Name, UID: a.Metadata.UID, Generation: a.Metadata.Generation, Problem: problem}
		if owner := v1.NodeWithAddress(nodes, address); owner != "" { // it would be taken whenever that node is off
			r.State, r.Problem = v1.FloatingUnable, a.Spec.Address+" belongs to node "+owner
		} else if service := c.serviceWithAddress(tx, a); service != "" {
			r.State, r.Problem = v1.FloatingUnable, a.Spec.Address+" is the LAN address of service "+service
		} else {
			want = append(want, host.FloatingAddress{Address: address, LastResort: problem != ""})
		}
		reports = append(reports, r)
	}
	states := c.Host.SetFloating(want)
	for i := range reports {
		if reports[i].State == "" {
			addState(&reports[i], states[0])
			states = states[1:]
		}
	}
	control.Modify(tx, n, func(n *v1.Node) { n.Status.FloatingAddresses = reports })
	return control.Result{}, nil
}

// serviceWithAddress returns the service to which a floating address has to give way, or "". The API refuses such a
// pair, but a rollback or two writers at once can have stored one, and a task outlives its spec.
func (c Floating) serviceWithAddress(tx *control.Tx, a *v1.FloatingAddress) string {
	isSame := func(l v1.LANInterface) bool { return strings.HasPrefix(l.Address, a.Spec.Address+"/") }
	for _, v := range control.List[v1.VIP](tx) { // the address would be taken whenever the task is replaced
		cameFirst := v.Metadata.UID < a.Metadata.UID
		if cameFirst && slices.ContainsFunc(v.Spec.LAN, isSame) {
			return v.Metadata.Name
		}
	}
	for _, t := range control.Where[v1.Task](tx, v1.ByNode, c.Node) { // a node's ARP probes do not reach its own tasks
		if !t.Status.StartedAt.IsZero() && slices.ContainsFunc(t.Spec.LAN, isSame) {
			return t.Spec.Service
		}
	}
	return ""
}

func addState(r *v1.NodeFloatingAddress, s host.FloatingState) {
	r.State, r.Link, r.MAC, r.Answering = v1.FloatingStandby, s.Link, s.MAC, s.Answering
	if s.Err != nil {
		r.State, r.Problem = v1.FloatingUnable, s.Err.Error()
	} else if s.Holding {
		r.State = v1.FloatingHolding
	}
}

func blocksClients(b v1.Blockage) bool {
	return b.Traffic == v1.TrafficTasks || b.Traffic == v1.TrafficIngress
}

// problem returns why another node should hold an address, or "".
func (c Floating) problem(ctx context.Context, tx *control.Tx, n *v1.Node, a *v1.FloatingAddress) (string, error) {
	switch ingress := cmp.Or(n.Status.Ingress, &v1.NodeIngress{}); {
	case n.Spec.Drain != "":
		return "it is drained", nil
	case a.Status.MissingIngress[c.Node] != "":
		return "ingress " + a.Status.MissingIngress[c.Node] + " does not select it", nil
	case ingress.Error != "":
		return "its ingress does not serve: " + ingress.Error, nil
	case slices.ContainsFunc(n.Status.Blocked, blocksClients):
		return "its firewall drops connections to its tasks or its ingress", nil
	case a.Spec.Service == "":
		return "", nil
	}
	states, err := c.Tasks.Observe(ctx) // the host knows of a failure also while no status can be written
	if err != nil {
		return "", err
	}
	for _, s := range states {
		t, ok := control.Get[v1.Task](tx, s.Name)
		if ok && t.Spec.Service == a.Spec.Service && t.Status.Ready && t.Metadata.Deleted.IsZero() &&
			s.Phase == host.Running && s.Reason != host.ReasonNotReady {
			return "", nil
		}
	}
	return "it has no ready task of service " + a.Spec.Service, nil
}
