package rollouts

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/why"
)

// AssessStep is why.AssessChange for an object of a plan that was committed.
func AssessStep(in why.Input, plan manifest.Plan, step manifest.Step, o meta.Object) why.Assessment {
	a := why.AssessChange(in, o)
	if c, ok := o.(*v1.CronJob); ok && changesSupplies(plan, step, c) {
		a.Health = min(a.Health, why.Progressing)
	}
	return a
}

// changesSupplies reports whether a plan has changed something that a CronJob uses, and not its spec. Its status may be from before.
func changesSupplies(plan manifest.Plan, own manifest.Step, c *v1.CronJob) bool {
	uses := c.Spec.References()
	return own.From != nil && own.From.Meta().Generation == c.Metadata.Generation && slices.ContainsFunc(plan.Steps, func(step manifest.Step) bool {
		return step.Action != manifest.Unchanged && slices.Contains(uses, step.Key)
	})
}
