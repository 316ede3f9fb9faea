package scheduler

import (
	"bytes"
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

const lanCause = "lan"

// awaitLAN keeps a task without a node while another one may answer at one of its LAN addresses or MACs.
func (s *Cache) awaitLAN(tx *control.Tx, t *v1.Task) bool {
	if len(t.Spec.LAN) == 0 {
		return false
	}
	for _, other := range control.List[v1.Task](tx) { // also those that have ended keep their links
		if other.Metadata.Name == t.Metadata.Name {
			continue
		}
		address := commonLANAddress(t, other)
		if address == "" {
			continue
		}
		if cause, message := s.lanObstacle(tx, t, other, address); cause != "" {
			s.setPending(tx, t, cause, message)
			s.settled = false // the cache does not follow all that can end the wait
			return true
		}
	}
	return false
}

// lanObstacle returns why t has to wait for another task with its address, or "".
func (s *Cache) lanObstacle(tx *control.Tx, t, other *v1.Task, address string) (cause, message string) {
	name := other.Metadata.Name
	isPredecessor := other.Spec.Service == t.Spec.Service
	node := s.nodeOf(other)
	switch {
	case isPending(other) && v1.WaitsForPredecessor(other) && !v1.WaitsForPredecessor(t):
		// The address is moving between two tasks of a service, and no third one may take it on the way.
	case node == nil:
		return "", ""
	case node.Status.State == v1.NodeDown && isGivenUp(tx, other, node):
		return "", ""
	case node.Status.State == v1.NodeDown:
		return lanCause, fmt.Sprintf("%s may still answer at %s, although its node is down; "+
			"if that is switched off, run: warrenctl node drain %s", name, address, node.Metadata.Name)
	case isPredecessor && t.Metadata.Annotations[v1.AnnotationFollowsOn] == node.Metadata.Name:
		return "", "" // the node waits, and pulls the image meanwhile
	case isPredecessor:
		return v1.CausePredecessor, fmt.Sprintf("waits until %s has stopped, which has %s", name, address)
	case departs(tx, other):
		return v1.CauseWriter, fmt.Sprintf("waits until %s has stopped, which has %s", name, address)
	}
	return lanCause, fmt.Sprintf("service %s has %s", other.Spec.Service, address)
}

// nodeOf returns the node of a task, which this run may have chosen, or nil.
func (s *Cache) nodeOf(t *v1.Task) *v1.Node {
	if a, ok := s.assigned[t.Metadata.Name]; ok {
		return a.place.node
	}
	if p := s.nodes[t.Spec.Node]; p != nil {
		return p.node
	}
	return nil
}

// isGivenUp reports whether a user has said that a task on a node that is down need not be waited for.
func isGivenUp(tx *control.Tx, t *v1.Task, node *v1.Node) bool {
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	return node.Spec.Drain != "" || ok && failsOver(&svc.Spec)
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
