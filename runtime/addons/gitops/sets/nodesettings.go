package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store"
)

// checkNodeSettings refuses a plan that changes the settings of nodes, unless its source has that right.
func (s Store) checkNodeSettings(ctx context.Context, set string, plan manifest.Plan) error {
	forbidden, err := s.forbiddenSteps(ctx, set, plan)
	if len(forbidden) == 0 {
		return err
	}
	var lines []string
	for _, step := range plan.Steps {
		if what := forbidden[step.Key]; what != "" {
			lines = append(lines, fmt.Sprintf("%s: only a source with allowNodeSettings may change %s", undo.Ref(step.Key), what))
		}
	}
	source, _ := sourceOf(set)
	return fmt.Errorf("%s\nan administrator can: warrenctl patch %s -p '{\"spec\": {\"allowNodeSettings\": true}}'",
		strings.Join(lines, "\n"), undo.Ref(source))
}

// checkRevoked refuses a file with settings that takes away a permission which is in use.
// Any other Cluster only gets a warning.
func (s Store) checkRevoked(ctx context.Context, objects []meta.Object, plan manifest.Plan, o manifest.Options) error {
	hasSettings := slices.ContainsFunc(objects, func(x meta.Object) bool {
		c, ok := x.(*v1.Cluster)
		return ok && c.Spec.NodeSettings != nil
	})
	if !hasSettings {
		return nil
	}
	var lines []string
	for _, f := range manifest.Check(plan, o, manifest.StateOf(ctx, s.Store)) {
		if f.Reason == manifest.GrantRevoked {
			lines = append(lines, f.Message)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	how := "remove what needs it"
	if name, ok := strings.CutPrefix(o.Set, v1.GitSetPrefix); ok {
		how = "warrenctl gitops sync " + name + " --force"
	}
	return fmt.Errorf("%s\nif you mean it: %s", strings.Join(lines, "\n"), how)
}

// dropForbidden keeps a rollback, or the correction of drift, from using a right that the source has lost since.
func (s Store) dropForbidden(ctx context.Context, set string, plan *manifest.Plan) error {
	forbidden, err := s.forbiddenSteps(ctx, set, *plan)
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return forbidden[step.Key] != "" })
	return err
}

// forbiddenSteps returns what a plan may not change, by object.
func (s Store) forbiddenSteps(ctx context.Context, set string, plan manifest.Plan) (map[meta.Key]string, error) {
	key, isRemote := sourceOf(set)
	// The directory of a kiosk is the machine's own, and the boundary refuses these kinds to a limited source.
	if !isRemote || s.isLimited() || plan.Changes() == 0 {
		return nil, nil
	}
	source, err := s.Store.Get(ctx, key)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	if allowsNodeSettings(source) {
		return nil, nil
	}
	clusters, _, err := list[v1.Cluster](ctx, s.Store)
	if err != nil {
		return nil, err
	}
	var rules []v1.NodeSettingsRule
	for _, c := range clusters {
		rules = c.Spec.NodeSettings
	}
	forbidden := map[meta.Key]string{}
	for _, step := range plan.Steps {
		if what := changeOfSettings(step, rules); what != "" {
			forbidden[step.Key] = what
		}
	}
	return forbidden, nil
}

// changeOfSettings names the part of a step that decides about the settings of nodes, or returns "".
func changeOfSettings(step manifest.Step, rules []v1.NodeSettingsRule) string {
	switch to := step.To.(type) {
	case *v1.Cluster:
		kept := meta.CloneOf(to)
		kept.Spec.NodeSettings = rules
		if meta.SpecChanged(kept, to) {
			return "spec.nodeSettings"
		}
		if from, ok := step.From.(*v1.Cluster); ok {
			kept.Spec.ClosedRanges = from.Spec.ClosedRanges
		}
		if meta.SpecChanged(kept, to) {
			return "spec.closedRanges"
		}
	case *v1.Node:
		if step.From == nil { // admission refuses that
			return ""
		}
		if label := nodesettings.ChangedLabel(rules, step.From.Meta().Labels, to.Metadata.Labels); label != "" {
			return "the label " + label + ", which selects settings"
		}
	case *v1.GitSource, *v1.Bundle:
		isChanged := step.From == nil || meta.SpecChanged(step.From, to)
		if isChanged && allowsNodeSettings(to) {
			return "who has that right"
		}
	}
	return ""
}

func sourceOf(set string) (key meta.Key, ok bool) {
	if name, ok := strings.CutPrefix(set, v1.GitSetPrefix); ok {
		return meta.Key{Kind: v1.GitSourceKind.Name, Name: name}, true
	}
	name, ok := strings.CutPrefix(set, v1.BundleSetPrefix)
	return meta.Key{Kind: v1.BundleKind.Name, Name: name}, ok
}

func allowsNodeSettings(source meta.Object) bool {
	switch source := source.(type) {
	case *v1.GitSource:
		return source.Spec.AllowNodeSettings
	case *v1.Bundle:
		return source.Spec.AllowNodeSettings
	}
	return false
}
