// Package ingress carries out Ingresses: the leader chooses their certificates, and each node configures its proxy.
package ingress

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/routing"
)

// This file configures the ingress of a node from the Ingresses that select it, and reports what it serves. When the node is
// disconnected, it continues with the last known state.

// Name of the controller. The host enqueues it when the state of the ingress has changed.
const Name = "agent/ingress"

// Controller works on all Ingresses at once. It is also one of the hosts of the service proxy, so that it has the same backends as the
// virtual IPs, corrected by what the node knows without the leader.
type Controller struct {
	Node   string
	Host   host.Ingress // nil: the node has none
	Listen host.IngressListen
	// Wake enqueues the controller.
	Wake func()
	// Report is called with the turn of VIPs that the ingress has applied, too.
	Report func(turn int64)

	services map[string]v1.VIPSpec // nil until the service proxy has run
	used     map[string]bool       // the services of the routes
	fresh    bool                  // config has seen all changes of those
	vipTurn  int64                 // of services

	config  host.IngressConfig
	served  map[string][]host.Certificate // by Ingress
	pending []step                        // oldest first
	turn    int64                         // of Ingresses, as the host has applied it
	stuck   bool
}

// step is a configuration that the host has not applied yet.
type step struct {
	revision      int64
	vipTurn, turn int64
	since         time.Time
}

// Follow adds c to the hosts of the service proxy. It holds the report of their turn back until it has applied that, too.
func (c *Controller) Follow(hosts []host.Services, report func(turn int64)) ([]host.Services, func(turn int64)) {
	c.Report = report
	return append(slices.Clip(hosts), c), c.Applied
}

// Contract implements control.Controller.
func (c *Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{
			{Kind: "Ingress", Same: control.Same(sameIngress)}, {Kind: "Delivery", Items: c.whileUsed},
			{Kind: "Node", Same: control.Same(c.sameNode)}, {Kind: "VIP", Items: control.NoItems}, {Kind: "Cluster"},
			control.On(checksChanged),
		},
		Writes: []string{"Node.status.ingress"},
	}
}

func sameIngress(a, b *v1.Ingress) bool {
	return a.Status.Turn == b.Status.Turn && a.Metadata.UID == b.Metadata.UID && !meta.SpecChanged(a, b)
}

func checksChanged(old, new *v1.Service) []string {
	if routing.InForce(old).String() == routing.InForce(new).String() {
		return nil
	}
	return control.One(old, new)
}

func (c *Controller) whileUsed(old, new meta.Object) []string {
	if len(c.used) == 0 {
		return nil
	}
	return control.One(old, new)
}

// sameNode ignores other nodes, except for a change of their role or address.
func (c *Controller) sameNode(a, b *v1.Node) bool {
	same := b.Metadata.Name != c.Node || v1.SamePlacementAttributes(a, b) && reflect.DeepEqual(a.Status.Ingress, b.Status.Ingress)
	movedForUI := c.config.UI != nil && a.Status.Address != b.Status.Address
	return same && a.Status.Role == b.Status.Role && !movedForUI
}

// Reconcile implements control.Controller.
func (c *Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	if c.Host == nil || c.services == nil { // what the process has is better than routes without backends
		return control.Result{}, nil
	}
	n, known := control.Get[v1.Node](tx, c.Node)
	var selected, others []*v1.Ingress
	all, _ := routing.Hold(control.List[v1.Ingress](tx), func(name string) *v1.Service {
		svc, _ := control.Get[v1.Service](tx, name)
		return svc
	})
	for _, ing := range all {
		if known && ing.Spec.Nodes.Parse().FirstUnmet(n) == "" {
			selected = append(selected, ing)
		} else {
			others = append(others, ing)
		}
	}
	slices.SortFunc(selected, v1.CompareIngresses)
	config, turn := c.build(tx, selected, others)
	var report v1.NodeIngress
	if known && n.Status.Ingress != nil {
		report.Turn = n.Status.Ingress.Turn
	}
	report.Ports = c.ports(config)
	taken, isServed := c.sharePorts(&config, selected, report.Turn > 0)
	if !isServed {
		config, turn = host.IngressConfig{}, 0
	}
	c.set(config, turn, tx.Now())
	state := c.Host.Ingress()
	tx.RequeueAfter(c.advance(state.Applied, tx.Now()))
	if !known {
		return tx.Result(), nil
	}
	if len(selected) == 0 {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Ingress = nil })
		return tx.Result(), nil
	}
	if state.Applied == 0 && !c.stuck { // after a start the host does not know its errors yet
		return tx.Result(), nil
	}
	report.Turn, report.Error, report.BadCertificates = max(report.Turn, c.turn), c.problem(taken, state), firstFew(state.BadCertificates)
	report.Error = cmp.Or(report.Error, missingPort(c.Listen, selected))
	report.UI = state.UI
	report.WrongProtocols, report.ClosedPorts = firstFew(state.WrongProtocols), firstFew(state.ClosedPorts)
	control.Modify(tx, n, func(n *v1.Node) { n.Status.Ingress = &report })
	return tx.Result(), nil
}

func (c *Controller) problem(taken string, state host.IngressState) string {
	switch {
	case taken != "":
		return taken
	case state.Error == "" && c.stuck:
		return fmt.Sprintf("the ingress process has not loaded its configuration within %s", maxHold)
	}
	return state.Error
}

// maxReported limits the bad certificates, the wrong protocols and the closed ports in the status of a node.
const maxReported = 16

func firstFew[V ~string](all map[string]V) map[string]V {
	if len(all) == 0 {
		return nil
	}
	out := maps.Clone(all)
	for _, name := range meta.SortedKeys(all)[min(len(all), maxReported):] {
		delete(out, name)
	}
	return out
}

// set gives a configuration to the host, unless it has it already. turn is that of the Ingresses in it.
func (c *Controller) set(config host.IngressConfig, turn int64, now time.Time) {
	c.fresh = true
	if config.Revision = c.config.Revision; config.Revision == 0 || !reflect.DeepEqual(config, c.config) {
		config.Revision++
		c.config = config
		c.Host.SetIngress(config)
	}
	if last := len(c.pending) - 1; last >= 0 && c.pending[last].revision == config.Revision {
		c.pending[last].vipTurn, c.pending[last].turn = c.vipTurn, turn
		return
	}
	c.pending = append(c.pending, step{revision: config.Revision, vipTurn: c.vipTurn, turn: turn, since: now})
}

// maxHold is how long the turn of VIPs waits for an ingress that hangs. The leader stops tasks after a shorter time in any case.
const maxHold = 10 * time.Second

// advance passes on the turns of the configurations that the host has applied, and returns when to look again.
func (c *Controller) advance(applied int64, now time.Time) time.Duration {
	if applied == c.config.Revision {
		c.stuck = false
	}
	for len(c.pending) > 0 {
		s := c.pending[0]
		switch waited := now.Sub(s.since); {
		case s.revision <= applied:
			c.turn = s.turn
		case waited >= 0 && waited < maxHold:
			return maxHold - waited
		default:
			c.stuck = true
		}
		c.pending = c.pending[1:]
		c.Report(s.vipTurn)
	}
	return 0
}
