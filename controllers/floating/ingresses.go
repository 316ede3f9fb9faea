package floating

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// candidatesOf returns the selected nodes that could be healthy holders of an address. A node without a task of
// spec.service is a last resort itself: if it demoted the others, the address would no longer follow the service.
func candidatesOf(tx *control.Tx, a *v1.FloatingAddress, selected []*v1.Node) []*v1.Node {
	able := slices.DeleteFunc(slices.Clone(selected), func(n *v1.Node) bool {
		return v1.FloatingReport(n, a).State == v1.FloatingUnable
	})
	if a.Spec.Service == "" {
		return able
	}
	hasTask := map[string]bool{}
	for _, t := range control.Where[v1.Task](tx, v1.ByService, a.Spec.Service) {
		hasTask[t.Spec.Node] = true
	}
	return slices.DeleteFunc(able, func(n *v1.Node) bool { return !hasTask[n.Metadata.Name] })
}

// missingIngresses returns the candidates at which clients would miss an Ingress, each with the name of one.
//
// A candidate counts only if another one has all of its Ingresses and more, so a move never takes an Ingress away. That
// other one may be down: clients then miss the Ingress, and the address must not be Ready.
func missingIngresses(a *v1.FloatingAddress, candidates []*v1.Node, all []*v1.Ingress) map[string]string {
	served := make([][]string, len(candidates))
	for _, ingress := range all {
		if a.Spec.Service != "" && !slices.Contains(ingress.Spec.Services(), a.Spec.Service) {
			continue
		}
		constraints := ingress.Spec.Nodes.Parse()
		for i, n := range candidates {
			if constraints.FirstUnmet(n) == "" {
				served[i] = append(served[i], ingress.Metadata.Name)
			}
		}
	}
	missing := map[string]string{}
	for i, own := range served {
		hasMore := func(other []string) bool { return len(other) > len(own) && firstNotIn(other, own) == "" }
		if better := slices.IndexFunc(served, hasMore); better >= 0 {
			missing[candidates[i].Metadata.Name] = firstNotIn(own, served[better])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return missing
}

// firstNotIn returns the first of some names that a set lacks, or "".
func firstNotIn(set, names []string) string {
	for _, name := range names {
		if !slices.Contains(set, name) {
			return name
		}
	}
	return ""
}
