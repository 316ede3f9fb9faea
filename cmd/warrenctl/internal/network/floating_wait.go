package network

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
)

// WaitForFloating waits until a healthy node holds each FloatingAddress of a plan.
func WaitForFloating(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most time.Duration) error {
	var keys []meta.Key
	for _, step := range plan.Steps {
		if step.Key.Kind == v1.FloatingAddressKind.Name && step.Action != manifest.Deleted {
			keys = append(keys, step.Key)
		}
	}
	return resource.WaitReady(ctx, p, s.Only(v1.FloatingAddressKind.Name), keys, most, health.AssessChange)
}
