package health

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ReasonFirewalled says that no other machine reaches a published port on any node.
const ReasonFirewalled = "Firewalled"

// Firewalled returns where the firewalls of nodes close ports of a service, and whether that is wherever it has them.
func (v *Input) Firewalled(svc *v1.Service) (closed []NodeBlockage, isEverywhere bool) {
	published := slices.DeleteFunc(svc.Spec.Published(), func(p v1.NodePort) bool {
		return !p.Range().At(1).IsExposed() // the number may not be chosen yet
	})
	if len(published) == 0 || svc.Status.Desired == 0 {
		return nil, false
	}
	onAll := slices.ContainsFunc(published, func(p v1.NodePort) bool { return p.Publish != v1.PublishHost })
	tasks, isOpen := v.Tasks(v1.ByService, svc.Metadata.Name), false
	for _, n := range ObjectsOf[v1.Node](v) {
		runsThere := func(t *v1.Task) bool { return t.Spec.Node == n.Metadata.Name && !t.Status.Phase.Terminal() }
		if n.Status.State == v1.NodeDown || !onAll && !slices.ContainsFunc(tasks, runsThere) {
			continue
		}
		i := slices.IndexFunc(n.Status.Firewalled, func(b v1.Blockage) bool { return b.Service == svc.Metadata.Name })
		if i >= 0 && !v1.Lacks(n, v1.FeatureFirewalls) { // the last release leaves a report as it finds it
			closed = append(closed, NodeBlockage{n.Status.Firewalled[i], n.Metadata.Name})
		} else {
			isOpen = true
		}
	}
	slices.SortFunc(closed, func(a, b NodeBlockage) int { return strings.Compare(a.Node, b.Node) })
	// Only the node with the address has a port at one address, so the silence of the others means nothing.
	atAllAddresses := slices.ContainsFunc(published, func(p v1.NodePort) bool { return p.HostIP == "" })
	return closed, len(closed) > 0 && (!isOpen || !atAllAddresses)
}

// assessFirewalls accepts ports that are open on some nodes only, since an owner may want that.
func (v *Input) assessFirewalls(svc *v1.Service) Assessment {
	closed, isEverywhere := v.Firewalled(svc)
	if !isEverywhere {
		return Assessment{}
	}
	node := meta.Key{Kind: v1.NodeKind.Name, Name: closed[0].Node}
	return assessed(Degraded, ReasonFirewalled, "on node %s %s; if only the node itself needs the port, publish it at 127.0.0.1; "+
		"to open it, run there: %s", closed[0].Node, closed[0].Message, closed[0].Remedy).because(node)
}

// WithRemedy says where what is blocked, and what to run there.
func (b NodeBlockage) WithRemedy() string {
	return fmt.Sprintf("on node %s %s; to open it, run there: %s", b.Node, b.Message, b.Remedy)
}
