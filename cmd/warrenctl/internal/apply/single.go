package apply

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

// ImageHasMoved reports whether the tag of a service's image means other content than its tasks run. It asks the registry, as
// apply --pull does.
func ImageHasMoved(p *ctl.Program, ctx context.Context, s *client.Store, svc *v1.Service, dryRun bool) bool {
	a := &appliedImages{p: p, s: s, dryRun: dryRun, tags: readTags(ctx, s)}
	a.tags.IsForced = true
	for _, tag := range svc.Spec.Tags() {
		if tag.Container != "" {
			continue
		}
		if err := a.pullTag(ctx, svc, tag); err != nil {
			p.Note("warning: %s uses what the cluster has: %v", ctl.RefName(svc.Kind, svc.Metadata.Name), err)
		}
		return a.tags.Moved(svc, tag) != ""
	}
	return false
}
