package sets

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
)

// addIngresses adds the Ingresses that a plan concerns to changed: those that it changes, and those of the set that are ready and use a
// service or Secret that it changes. One that is broken already must not take a good revision with it.
func (s Store) addIngresses(ctx context.Context, changed map[string]string, set *v1.Set, plan manifest.Plan) error {
	const judged = "routes" // in place of the hash of a template
	touched := map[meta.Key]bool{}
	for _, step := range plan.Steps {
		switch kind := step.Key.Kind; {
		case step.Action == manifest.Unchanged:
		case kind == v1.ServiceKind.Name || kind == v1.SecretKind.Name:
			touched[step.Key] = true
		case kind == v1.IngressKind.Name && step.To != nil && (step.From == nil || meta.SpecChanged(step.From, step.To)):
			changed[sets.IngressPrefix+step.Key.Name] = judged
		}
	}
	if len(touched) == 0 {
		return nil
	}
	all, _, err := list[v1.Ingress](ctx, s.Store)
	for _, ing := range all {
		used := ing.Spec.References()
		for _, name := range ing.Spec.Services() {
			used = append(used, meta.Key{Kind: v1.ServiceKind.Name, Name: name})
		}
		ready := v1.IngressReady(ing).Status == meta.True
		if ready && ing.Metadata.Labels[v1.SetLabel] == set.Metadata.Name && slices.ContainsFunc(used, func(key meta.Key) bool { return touched[key] }) {
			changed[sets.IngressPrefix+ing.Metadata.Name] = judged
		}
	}
	return err
}
