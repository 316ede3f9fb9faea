package reconciler

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/stoporder"
	"warren.io/warren/runtime/why"
)

// dependencyList returns the value of v1.AnnotationDependsOn for the tasks of a service.
func dependencyList(svc *v1.Service) string {
	var names []string
	for _, on := range v1.OnServices(svc.Spec.DependsOn) {
		names = append(names, on.Service)
	}
	return strings.Join(names, ",")
}

// earlierServiceRemains reports whether a deleted service of the same name still serves clients that are stopping. The
// name leads to that one, so new tasks have to wait, and with them their clients.
func (w *observed) earlierServiceRemains() bool {
	return slices.ContainsFunc(w.all, func(t *v1.Task) bool {
		isOrphan := t.Metadata.Owner.UID != w.svc.Metadata.UID && t.Metadata.Deleted.IsZero()
		return isOrphan && stoporder.Delay(w.judge.Tx, t) > 0
	})
}

// followUnlessListening sends a new task to the node of its predecessor. Only that node can see whether it listens.
func (d *planner) followUnlessListening(t *v1.Task) {
	if !why.StopsFirstUnlessListening(d.svc) || t.Spec.WritesStorage() { // the service may not list its image volumes yet
		return
	}
	for _, old := range d.all {
		if v1.SameSlot(old, t) && old.Status.Phase == v1.TaskRunning && !d.lost(old) {
			t.Metadata.Annotate(v1.AnnotationFollowsUnlessListening, old.Spec.Node)
		}
	}
}
