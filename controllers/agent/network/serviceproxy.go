package network

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file configures how a machine routes connections to services. It writes nothing. When the node is disconnected, it
// continues with the last known state, and with what it knows of its own tasks and hears from other nodes.

// ServiceProxyName is the name of the controller. The host enqueues it when a node becomes silent or is heard again.
const ServiceProxyName = "agent/vips"

// ServiceProxy works on all services at once.
type ServiceProxy struct {
	Node    string
	Hosts   []host.Services  // each gets all services
	Mesh    host.Mesh        // knows silent nodes; nil: there are none
	Tasks   host.Tasks       // knows the state and address of own tasks at once; nil: wait for the store
	Applied func(turn int64) // is called with the turn that all hosts have applied
	// Connections to nodes that are down are closed; nil: unknown.
	Connections host.Conntrack
	// Neighbours has the reports of other nodes while this one is disconnected; nil: there are none.
	Neighbours host.Neighbours
	// State remembers what the hosts have applied, so that they only get changes. If it is nil, they get all services each time.
	State *ProxyState
}

// Contract implements control.Controller.
func (c ServiceProxy) Contract() control.Contract {
	return control.Contract{
		Name: ServiceProxyName, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "VIP"}, {Kind: "Cluster"}, control.On(c.nodeChanged), control.On(c.taskChanged)},
	}
}

// nodeChanged triggers a run if a node gets its subnet, goes down or comes back, or if its blockages change.
func (c ServiceProxy) nodeChanged(old, new *v1.Node) []string {
	if new == nil {
		return nil
	}
	var was v1.NodeStatus
	if old != nil {
		was = old.Status
	}
	is := new.Status
	downChanged := (was.State == v1.NodeDown) != (is.State == v1.NodeDown)
	if downChanged || was.Subnet != is.Subnet || !slices.Equal(was.Blocked, is.Blocked) {
		return control.One(old, new)
	}
	return nil
}

// taskChanged triggers a run if a task of this node becomes ready, or is so no longer.
func (c ServiceProxy) taskChanged(old, new *v1.Task) []string {
	isReadyHere := func(t *v1.Task) bool { return t != nil && t.Spec.Node == c.Node && isReady(t) }
	if c.Tasks == nil || isReadyHere(old) == isReadyHere(new) {
		return nil
	}
	return control.One(old, new)
}

// retryDelay is how soon a host is asked again that has no network yet.
const retryDelay = time.Second

// Reconcile implements control.Controller. Hosts get all services once, and then only changes.
func (c ServiceProxy) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	if c.State == nil {
		c.State = &ProxyState{}
	}
	view := c.localView(ctx, tx)
	set, turn := c.change(tx, view)
	var errs []error
	for _, h := range c.Hosts {
		errs = append(errs, set(ctx, h))
	}
	err := errors.Join(errs...)
	if errors.Is(err, host.ErrNotReady) {
		return control.Result{After: retryDelay}, nil
	}
	if err == nil {
		c.Applied(turn)
		*c.State = ProxyState{tx.Cursor(), view, turn}
	}
	if c.Connections != nil {
		c.Connections.SetDownNetworks(down(tx))
	}
	return control.Result{}, err
}

// ProxyState is what all hosts have applied. The zero value is nothing.
type ProxyState struct {
	mark control.Cursor
	view localView
	turn int64 // the highest of all VIPs so far
}

// change returns a function that updates a host to the current state, and the highest turn of all VIPs.
func (c ServiceProxy) change(tx *control.Tx, now localView) (set func(context.Context, host.Services) error, turn int64) {
	var some []host.Service
	add := func(v *v1.VIP) {
		some = append(some, now.correct(v))
		turn = max(turn, v.Spec.Turn)
	}
	names, known := control.ChangedSince[v1.VIP](tx, c.State.mark)
	if !known {
		for _, v := range control.List[v1.VIP](tx) {
			add(v)
		}
		return func(ctx context.Context, h host.Services) error { return h.SetServices(ctx, some) }, turn
	}
	turn = c.State.turn
	names = append(names, c.affectedVIPs(tx, now)...)
	slices.Sort(names)
	var gone []string
	for _, name := range slices.Compact(names) {
		if v, ok := control.Get[v1.VIP](tx, name); ok {
			add(v)
		} else {
			gone = append(gone, name)
		}
	}
	return func(ctx context.Context, h host.Services) error { return h.UpdateServices(ctx, some, gone) }, turn
}

// serviceOf returns a service as the hosts see it: its virtual IP is in Address, also if that is only there for all ports. Such an
// address leads each port to the same one of the tasks.
func serviceOf(name string, spec v1.VIPSpec) host.Service {
	s := host.Service{Name: name, VIPSpec: spec}
	if s.Address == "" && s.AllPortsAddress != "" {
		s.Address, s.Ports = s.AllPortsAddress, slices.Clone(s.Ports)
		for i := range s.Ports {
			s.Ports[i].Port = s.Ports[i].TargetPort
		}
	}
	return s
}

// down returns the subnets of nodes that are down.
func down(tx *control.Tx) (out []netip.Prefix) {
	for _, n := range control.List[v1.Node](tx) {
		if p, err := netip.ParsePrefix(n.Status.Subnet); err == nil && n.Status.State == v1.NodeDown {
			out = append(out, p)
		}
	}
	return out
}
