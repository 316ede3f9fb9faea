package apply

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
)

// stopLeftOut stops the Compose services that have ended, that the change leaves out, and whose files it replaces. They
// would run again, and one may be a tool that wipes a database. A migration does run, since its clients need that.
func (x *change) stopLeftOut(ctx context.Context) error {
	if x.read.Project == nil {
		return nil
	}
	stored, _, err := x.s.Only(v1.ServiceKind.Name).List(ctx)
	if err != nil {
		return err
	}
	written := slices.DeleteFunc(ctl.Collect(x.objects, meta.Object.Key), func(key meta.Key) bool { return slices.Contains(x.followers, key) })
	ended := slices.DeleteFunc(resource.All[*v1.Service](stored), func(s *v1.Service) bool {
		hasEnded := s.Status.Desired > 0 && s.Status.Completed+s.Status.Exited >= s.Status.Desired
		isTool := s.Metadata.Annotations[v1.AnnotationCompose] != "" && hasEnded && !policy.IsOneShot(s)
		return !isTool || slices.Contains(written, s.Key()) || !isReplacedBy(s, written)
	})
	if len(ended) == 0 {
		return nil
	}
	plan, err := manifest.Compare(ctx, resource.WritableKinds(x.s), x.objects, x.options)
	if err != nil {
		return nil //nolint:nilerr // the commit is refused too, and says why
	}
	changed := slices.DeleteFunc(plan.Steps, func(step manifest.Step) bool { return step.Action != manifest.Configured })
	keys := ctl.Collect(changed, func(step manifest.Step) meta.Key { return step.Key })
	ended = slices.DeleteFunc(ended, func(s *v1.Service) bool { return !isReplacedBy(s, keys) })
	_, _, err = resource.ModifySilently(ctx, x.s, ctl.Collect(ended, (*v1.Service).Key), func(o meta.Object) (string, error) {
		v1.RequestRun(o.(*v1.Service), v1.RunStop, nil)
		return "", nil
	})
	return err
}

// isReplacedBy reports whether a change of one of some Secrets and Configs replaces the tasks of a service.
func isReplacedBy(s *v1.Service, sources []meta.Key) bool {
	_, pinned := s.Spec.Sources()
	return slices.ContainsFunc(pinned, func(key meta.Key) bool { return slices.Contains(sources, key) })
}
