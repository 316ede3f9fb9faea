package rollout

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

// Await waits until the services of a plan that was committed are up to date.
func Await(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan, most ctl.Timeout, proven bool) error {
	w, err := WaiterFor(p, ctx, s, plan)
	if err != nil {
		return err
	}
	for _, step := range plan.Steps {
		if from, ok := step.From.(*v1.Service); ok && manifest.ReplacesTasks(from, step.To.(*v1.Service)) {
			w.ExpectRestart(from, step.To.(*v1.Service))
		}
	}
	defer WarnCachedImages(p, ctx, s, w.Keys)
	return w.Proving(proven).Run(ctx, WatchServices(s), most)
}
