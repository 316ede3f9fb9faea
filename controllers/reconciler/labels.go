package reconciler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// setOf returns the set whose label the tasks of a service carry, or "". They carry none beside a manager of 0.2, which would take them
// for members of the set, and prune them.
func setOf(svc *v1.Service, nodes []*v1.Node) string {
	set := svc.Metadata.Labels[v1.SetLabel]
	if set == "" || v1.ManagerLacking(nodes, v1.FeatureSets) != nil {
		return ""
	}
	return set
}

// labelTasks updates the label of the set, the host paths to create and the dependencies on existing tasks, in place.
// It reports whether the commit had room for all of them.
func labelTasks(tx *control.Tx, w *observed, removed []*v1.Task) bool {
	set, paths := setOf(w.svc, w.nodes), w.svc.Metadata.Annotations[v1.AnnotationCreateHostPaths]
	needs := dependencyList(w.svc)
	for _, t := range w.liveTasks() {
		want := cmp.Or(set, t.Spec.Labels[v1.SetLabel])
		has := t.Metadata.Annotations
		isAnnotated := has[v1.AnnotationCreateHostPaths] == paths && has[v1.AnnotationDependsOn] == needs
		if t.Metadata.Labels[v1.SetLabel] == want && isAnnotated || slices.Contains(removed, t) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, t, func(t *v1.Task) {
			setLabel(t, want)
			t.Metadata.Annotate(v1.AnnotationCreateHostPaths, paths)
			t.Metadata.Annotate(v1.AnnotationDependsOn, needs)
		})
	}
	return true
}

func setLabel(t *v1.Task, set string) {
	switch {
	case set == "":
		delete(t.Metadata.Labels, v1.SetLabel)
	case t.Metadata.Labels == nil:
		t.Metadata.Labels = map[string]string{v1.SetLabel: set}
	default:
		t.Metadata.Labels[v1.SetLabel] = set
	}
}
