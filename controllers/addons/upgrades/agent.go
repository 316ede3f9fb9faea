package upgrades

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file passes the leader's upgrade order on to the host, and reports the answer.

// OrdersName is the name of the controller.
const OrdersName = "agent/upgrade"

// Orders works on its own node.
type Orders struct {
	Node    string
	Machine host.Machine
	// Host may be nil. Changes trigger another run, of agent/node as well.
	Host host.Upgrader
}

// Contract implements control.Controller.
func (c Orders) Contract() control.Contract {
	return control.Contract{
		Name: OrdersName, Runs: control.OnEveryNode,
		Reads:  []control.Input{{Kind: "Node", Items: c.ifOwn}, {Kind: "Cluster"}},
		Writes: []string{"Node.status.upgrade"},
	}
}

func (c Orders) ifOwn(old, changed meta.Object) []string {
	if changed == nil || changed.Key().Name != c.Node {
		return nil
	}
	return control.One(old, changed)
}

// Reconcile implements control.Controller.
func (c Orders) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	n, ok := control.Get[v1.Node](tx, c.Node)
	if !ok || c.Host == nil {
		return control.Result{}, nil
	}
	report := c.Host.Follow(n.Status.UpgradeOrder)
	if report != n.Status.Upgrade && c.describesProgram(n) {
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Upgrade = report })
	}
	return control.Result{}, nil
}

// describesProgram reports whether agent/node has caught up. The leader reads the report together with the versions.
func (c Orders) describesProgram(n *v1.Node) bool {
	facts := c.Machine.Facts()
	return n.Status.Version == facts.Version && n.Status.FallbackVersion == facts.FallbackVersion
}
