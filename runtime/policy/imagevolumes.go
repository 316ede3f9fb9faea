package policy

import v1 "warren.io/warren/apis/v1"

// NeedsImageVolumes reports whether a task may not start while its image declares a volume at which it has no mount.
// Its node then holds it back, and the leader replaces it with one that has a Volume there.
//
// A task that has run without is left alone, since a successor would not have its files. Jobs keep nothing, and in
// Kubernetes only a claim outlasts a container.
func NeedsImageVolumes(t *v1.Task, nodes func() []*v1.Node) bool {
	annotations := t.Metadata.Annotations
	switch {
	case annotations[v1.AnnotationCompose] != "":
		return true
	case t.Metadata.Owner.Kind != v1.ServiceKind.Name, annotations[v1.AnnotationKubernetes] != "", !t.Status.StartedAt.IsZero():
		return false
	}
	return v1.ManagerLacking(nodes(), v1.FeatureImageVolumes) == nil
}
