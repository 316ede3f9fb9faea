package apply

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
)

// waitForCustom waits until the objects of declared kinds in a plan are Ready. A kind may be plain data without a
// controller, so it waits only where the definition announces that condition with a column, or a controller has answered.
func waitForCustom(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most time.Duration) error {
	catalog := resource.NewCatalog(ctx, func() (*client.Store, error) { return s, nil })
	const ready = "status.conditions." + v1.ConditionReady
	var keys []meta.Key
	steps, skipped := map[meta.Key]manifest.Step{}, map[string]bool{}
	for _, step := range plan.Steps {
		if !resource.IsCustom(step.Key) || step.Action == manifest.Deleted {
			continue
		}
		kind := step.Key.Unwrap().Kind
		d, err := catalog.Definition(kind)
		if err != nil {
			return err
		}
		hasColumn := d != nil && slices.ContainsFunc(d.Spec.Columns, func(c v1.CustomColumn) bool { return c.Field == ready })
		if hasColumn || hasAnswer(step.From) {
			keys, steps[step.Key] = append(keys, step.Key), step
		} else {
			skipped[kind] = true
		}
	}
	for _, kind := range meta.SortedKeys(skipped) {
		p.Note("--wait does not wait for the kind %s, which declares no column for %s", kind, ready)
	}
	watched := s.Only(v1.CustomResourceKind.Name, v1.CustomResourceDefinitionKind.Name)
	return resource.WaitReady(ctx, p, watched, keys, most, func(in health.Input, o meta.Object) health.Assessment {
		return rollouts.AssessStep(in, plan, steps[o.Key()], o)
	})
}

// hasAnswer reports whether a controller has said of an object, which may be nil, how far it is.
func hasAnswer(o meta.Object) bool {
	r, ok := o.(*v1.CustomResource)
	return ok && (r.Status.ObservedGeneration != 0 || health.CustomReady(r).Status != "")
}
