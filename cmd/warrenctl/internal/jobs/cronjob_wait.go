package jobs

import (
	"context"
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

// WaitForCronJob waits until the CronJobs of a plan are ready. It waits for none of their runs.
func WaitForCronJob(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most time.Duration) error {
	var keys []meta.Key
	steps := map[meta.Key]manifest.Step{}
	for _, step := range plan.Steps {
		if step.Key.Kind == v1.CronJobKind.Name && step.Action != manifest.Deleted {
			keys, steps[step.Key] = append(keys, step.Key), step
		}
	}
	assess := func(in health.Input, o meta.Object) health.Assessment {
		return rollouts.AssessStep(in, plan, steps[o.Key()], o)
	}
	return resource.WaitReady(ctx, p, s.Only(v1.CronJobKind.Name), keys, most, assess)
}
