package apply

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/compose"
)

// keepFormerImages leaves the services of a project the names that release 0.2 gave to built images, until the cluster has an image of
// Docker's name. No registry has one, so their tasks could not start.
func keepFormerImages(p *ctl.Program, ctx context.Context, s *client.Store, project *compose.Project, objects []meta.Object) error {
	if project == nil || len(project.FormerImages) == 0 {
		return nil
	}
	all, _, err := s.Only(v1.ImageCopyKind.Name, v1.NodeKind.Name, v1.ServiceKind.Name).List(ctx)
	if err != nil {
		return err
	}
	for _, o := range objects {
		svc, ok := o.(*v1.Service)
		if !ok {
			continue
		}
		former, now := project.FormerImages[svc.Metadata.Name], svc.Spec.Image
		runsFormer := func(o meta.Object) bool { return o.Key() == svc.Key() && o.(*v1.Service).Spec.Image == former }
		if former == "" || hasImage(all, now) || !hasImage(all, former) && !slices.ContainsFunc(all, runsFormer) {
			continue
		}
		svc.Spec.Image = former
		p.Note("warning: service %s keeps the image %s until the cluster has %s, the name that docker compose gives it", svc.Metadata.Name, former, now)
	}
	return nil
}

func hasImage(all []meta.Object, ref string) bool {
	name := v1.ImageName(ref)
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		switch o := o.(type) {
		case *v1.ImageCopy:
			return v1.ImageName(o.Spec.Name) == name
		case *v1.Node:
			return slices.Contains(o.Status.Images, name)
		}
		return false
	})
}
