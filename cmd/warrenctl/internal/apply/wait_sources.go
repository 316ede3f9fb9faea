package apply

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

// waitForSources waits until the commit of each GitSource in a plan is healthy. A suspended one deploys nothing.
func waitForSources(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most ctl.Timeout, proven bool) error {
	var all []*resource.Deployment
	for _, step := range plan.Steps {
		if source, ok := step.To.(*v1.GitSource); ok && !v1.IsSuspended(source) {
			all = append(all, &resource.Deployment{Source: step.Key, Proven: proven})
		}
	}
	if len(all) == 0 {
		return nil
	}
	return resource.AwaitDeployments(p, ctx, s, most, all...)
}
