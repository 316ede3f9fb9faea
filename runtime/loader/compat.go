package loader

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// HasCorrectedRules reports whether a kustomization may have meant something else to release 0.2.1.
func (r *Result) HasCorrectedRules() bool { return len(r.input.corrected) > 0 }

// ReloadAsEarlier repeats the Load that has returned r, with the rules that release 0.2.1 had for kustomizations.
func (r *Result) ReloadAsEarlier(ctx context.Context) (*Result, error) {
	earlier := *r
	earlier.input.options.earlierSites = r.input.corrected
	again, err := earlier.Reload(ctx, slices.Clone)
	if err != nil && r.HasCorrectedRules() { // that release has refused them
		return r.Reload(ctx, slices.Clone)
	}
	return again, err
}

// noteRules notes whether a kustomization uses rules that were corrected, and whether it asks for the correct ones.
func (s *siteState) noteRules(k *kustomization) {
	hasBehavior := slices.ContainsFunc(slices.Concat(k.Configs, k.Secrets), func(g generator) bool {
		return g.Behavior != ""
	})
	hasEdits := len(k.Patches)+len(k.MergePaths)+len(k.Images) > 0
	s.usesCorrected = s.usesCorrected || hasBehavior || hasEdits
	s.wantsCorrected = s.wantsCorrected || scalar(&k.Metadata, "annotations", "warren.io/rules") == "kustomize"
}

// earlierSelector selects as release 0.2.1 did.
func (t target) earlierSelector(apiVersion string) selector {
	is := func(want, have string) bool { return want == "" || want == have }
	return func(history []identity) bool {
		id := history[len(history)-1]
		group, version, ok := strings.Cut(id.apiVersion, "/")
		if !ok {
			group, version = "", group
		}
		hasVersion := is(apiVersion, id.apiVersion) && is(t.Group, group) && is(t.Version, version)
		hasName := is(t.Name, id.name) && is(t.Namespace, cmp.Or(id.namespace, t.Namespace))
		return hasVersion && hasName && is(t.Kind, id.kind)
	}
}

// earlierBasesOf is basesOf of release 0.2.1, which took the first object of any namespace.
func (y *layer) earlierBasesOf(g generator, secret bool) []*generated {
	for _, o := range y.generated {
		if o.secret == secret && o.name == g.Name {
			return []*generated{o}
		}
	}
	return nil
}
