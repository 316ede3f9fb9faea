package secrets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// ingressChanged triggers all nodes when an Ingress with certificates or passwords gets others, or selects other nodes.
func ingressChanged(old, new *v1.Ingress) []string {
	var was, is v1.Ingress
	if old != nil {
		was = *old
	}
	if new != nil {
		is = *new
	}
	sources, sameNodes := pinnedBy(&is), slices.Equal(was.Spec.Nodes.Constraints, is.Spec.Nodes.Constraints)
	if slices.Equal(pinnedBy(&was), sources) && (sameNodes || len(sources) == 0) {
		return nil
	}
	return control.All
}

// ingressNodes triggers all nodes for a source of certificates, which may have become readable.
func ingressNodes(s *control.Snapshot, key meta.Key) (nodes []string) {
	s.Where(v1.IngressKind.Name, v1.BySource, key.String(), func(meta.Object) { nodes = control.All })
	return nodes
}

// ingressSources returns the sources of the certificates and passwords that the ingress of a node uses.
func ingressSources(tx *control.Tx, n *v1.Node) (all []v1.Source) {
	for _, ing := range control.List[v1.Ingress](tx) {
		sources := pinnedBy(ing)
		if len(sources) > 0 && ing.Spec.Nodes.Parse().FirstUnmet(n) == "" {
			all = append(all, sources...)
		}
	}
	return all
}

func pinnedBy(ing *v1.Ingress) (all []v1.Source) {
	for _, c := range ing.Status.Certificates {
		all = append(all, c.Source)
	}
	return append(all, ing.Status.Passwords...)
}
