package rollout

import (
	"context"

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
	defer WarnCachedImages(p, ctx, s, w.Keys)
	return w.Proving(proven).Run(ctx, WatchServices(s), most)
}
