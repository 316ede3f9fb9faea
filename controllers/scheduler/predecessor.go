package scheduler

import (
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/standin"
	"warren.io/warren/runtime/control"
)

// holdBack keeps a task without a node while an earlier one must not overlap with it. The reconciler stops that one when it sees the
// cause. Nodes only know their own tasks, so none of them could wait for it.
func (s *Cache) holdBack(tx *control.Tx, t *v1.Task) bool {
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	if !ok {
		return false
	}
	if r := svc.Status.Rollout; !t.Spec.WritesStorage() && (r == nil || r.Phase == v1.RolloutComplete) {
		return false // saves the search for most tasks
	}
	for _, old := range control.Where[v1.Task](tx, v1.ByService, t.Spec.Service) {
		if !precedes(old, t) || !svc.Spec.KeepsApart(&old.Spec.TaskTemplate, &t.Spec.TaskTemplate) || !s.mayRun(old) || s.waitsOnNode(t, old) {
			continue
		}
		text := fmt.Sprintf("waits until %s has stopped, since the service writes a volume or a host path", old.Metadata.Name)
		s.setPending(tx, t, v1.CausePredecessor, text)
		return true
	}
	return false
}

func (s *Cache) setPending(tx *control.Tx, t *v1.Task, cause, message string) {
	if reasons := []v1.PendingReason{{Cause: cause, Message: message}}; !slices.Equal(t.Status.Pending, reasons) {
		s.written = append(s.written, t.Metadata.Name)
		control.Modify(tx, t, func(t *v1.Task) { t.Status.Pending = reasons })
	}
}

// isNeedlessStandIn reports whether the reconciler is about to remove a stand-in, since the node of its task is back.
func isNeedlessStandIn(tx *control.Tx, t *v1.Task) bool {
	if standin.For(t) == "" {
		return false
	}
	old, ok := control.Get[v1.Task](tx, standin.For(t))
	if !ok || !old.Metadata.Deleted.IsZero() {
		return false
	}
	n, _ := control.Get[v1.Node](tx, old.Spec.Node)
	return !standin.Needed(old, n)
}

// precedes reports whether t takes the place of old, also after their service was created again or has changed its mode.
func precedes(old, t *v1.Task) bool {
	a, b := &old.Spec, &t.Spec
	return old.Metadata.UID < t.Metadata.UID && (a.Slot == b.Slot && a.OnlyNode == b.OnlyNode || (a.OnlyNode == "") != (b.OnlyNode == ""))
}

// mayRun reports whether a task is worth waiting for. A node that is down may never report its end.
func (s *Cache) mayRun(t *v1.Task) bool {
	p := s.nodes[t.Spec.Node]
	return p != nil && p.node != nil && p.node.Status.State != v1.NodeDown && !t.Status.Phase.Terminal()
}

// waitsOnNode reports whether a task waits for the end of old after it has got a node, and pulls its image meanwhile.
func (s *Cache) waitsOnNode(t, old *v1.Task) bool {
	if t.Metadata.Annotations[v1.AnnotationFollowsOn] == old.Spec.Node && v1.SameSlot(old, t) {
		return true
	}
	return s.volumes.exclude(t, old)
}

// homeReasons returns why a task is pending that stays on the node with the data of its host path.
func homeReasons(tx *control.Tx, t *v1.Task, places []*nodeInfo, reasons []v1.PendingReason) []v1.PendingReason {
	home := v1.RequiredNode(t)
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	isHome := t.Spec.Job != "" || ok && slices.Contains(svc.Status.Nodes, home)
	if home == "" || !isHome {
		return reasons
	}
	topic := "services"
	if t.Spec.Job != "" {
		topic = "jobs"
	}
	cause, what := "node", "is gone; to run it elsewhere, see warrenctl help "+topic
	for _, p := range places {
		if p.name != home {
			continue
		}
		if i := refusedBy(t, p); i >= 0 {
			cause = filters[i].cause
			what, _, _ = strings.Cut(filters[i].detail(t, p), ": ")
		}
		if p.node.Spec.Drain != "" && cause == cordonedCause {
			what = "is drained"
		}
	}
	data := "its host path is"
	if t.Spec.HasWritableSources() && !t.Spec.WritesHostPath() {
		data = "its changed files are"
	}
	message := fmt.Sprintf("%s on node %s, which %s", data, home, what)
	return []v1.PendingReason{{Cause: cause, Nodes: len(places), Message: message}}
}
