package scheduler

import (
	"bytes"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

const lanCause = "lan"

// waitForLAN keeps a task without a node while another one may answer at one of its LAN addresses or MACs.
func (r *round) waitForLAN(t *v1.Task) *v1.PendingReason {
	if len(t.Spec.LAN) == 0 {
		return nil
	}
	for _, name := range meta.SortedKeys(r.cluster.onLAN) { // also those that have ended keep their links
		other := r.cluster.onLAN[name]
		if name == t.Metadata.Name {
			continue
		}
		address := commonLANAddress(t, other)
		if address == "" {
			continue
		}
		if wait := r.lanObstacle(t, other, address); wait != nil {
			return wait
		}
	}
	return nil
}

// lanObstacle returns why t has to wait for another task with its address, or nil.
func (r *round) lanObstacle(t, other *v1.Task, address string) *v1.PendingReason {
	name := other.Metadata.Name
	isPredecessor := other.Spec.Service == t.Spec.Service
	node := r.cluster.nodeOf(other)
	switch {
	case isPending(other) && v1.WaitsForPredecessor(other) && !v1.WaitsForPredecessor(t):
		// The address is moving between two tasks of a service, and no third one may take it on the way.
	case node == nil: // it runs nowhere
		return nil
	case node.Status.State == v1.NodeDown && isGivenUp(r.tx, t, other, node):
		return nil
	case node.Status.State == v1.NodeDown:
		return because(lanCause, "%s may still answer at %s, although its node is down; "+
			"if that is switched off, run: warrenctl node drain %s --force", name, address, node.Metadata.Name)
	case isPredecessor && t.Metadata.Annotations[v1.AnnotationFollowsOn] == node.Metadata.Name:
		return nil // the node waits, and pulls the image meanwhile
	case isPredecessor:
		return because(v1.CausePredecessor, "waits until %s has stopped, which has %s", name, address)
	case departs(r.tx, other): // as after a rename of the service
		return because(v1.CauseWriter, "waits until %s has stopped, which has %s", name, address)
	}
	return because(lanCause, "service %s has %s", other.Spec.Service, address)
}

// nodeOf returns the node of a task, which this run may have chosen, or nil.
func (c *clusterInfo) nodeOf(t *v1.Task) *v1.Node {
	if a, ok := c.assigned[t.Metadata.Name]; ok {
		return a.on.node
	}
	if n := c.nodesByName[t.Spec.Node]; n != nil {
		return n.node
	}
	return nil
}

// isGivenUp reports whether t need not wait for a task on a node that is down. A task with a volume gets this far only
// once that has left the node, and so does one that shares its network with such a task.
func isGivenUp(tx *control.Tx, t, lost *v1.Task, node *v1.Node) bool {
	svc, _ := control.Get[v1.Service](tx, lost.Spec.Service)
	if node.Spec.Drain != "" || svc != nil && failsOver(&svc.Spec) {
		return true
	}
	followsGuest := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode] != ""
	return lost.Spec.Service == t.Spec.Service && (followsGuest || ties.Of(svc, t).LAN == ties.Follows)
}

// failsOver reports whether a service asks for the replacement of lost tasks, instead of getting it by default.
func failsOver(s *v1.ServiceSpec) bool {
	return s.NodeLoss != nil && s.NodeLoss.Action == v1.Reschedule
}

// commonLANAddress describes an address or a MAC that two tasks have, or returns "".
func commonLANAddress(a, b *v1.Task) string {
	for _, x := range a.Spec.LAN {
		address, _, _ := strings.Cut(x.Address, "/")
		for _, y := range b.Spec.LAN {
			if strings.HasPrefix(y.Address, address+"/") {
				return "the LAN address " + address
			}
			if mac := x.HardwareAddr(); bytes.Equal(mac, y.HardwareAddr()) {
				return "the MAC " + mac.String()
			}
		}
	}
	return ""
}
