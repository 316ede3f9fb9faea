package access

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/store"
)

// CheckImage denies a worker images that none of its tasks names. A task that was the first of its template names only a tag; its service has the
// digest.
func (a *Authorizer) CheckImage(ctx context.Context, image string) error {
	c := CallerOf(ctx)
	if a.HasAllRights(c) {
		return nil
	}
	view, err := a.View(ctx)
	if err != nil {
		return err
	}
	all, _, err := view.List(ctx)
	if err != nil {
		return err
	}
	if needImage(all, image) || standbyNeedsImage(all, c.Name, image) || isImageOrdered(all, c.Name, image) {
		return nil
	}
	return fmt.Errorf("%w: no task on node %s uses image %s", store.ErrForbidden, c.Name, image)
}

// isImageOrdered reports whether the leader has told a node to download an image, or to upgrade with it.
func isImageOrdered(all []meta.Object, node, image string) bool {
	names := func(order v1.ImageOrder) bool { return order.Names(image) }
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		n, ok := o.(*v1.Node)
		return ok && n.Metadata.Name == node && (release.IsOrdered(n, image) || slices.ContainsFunc(n.Status.ImageOrders, names))
	})
}

// standbyNeedsImage reports whether a node is the standby of a volume whose tasks run an image.
func standbyNeedsImage(all []meta.Object, node, image string) bool {
	names := func(ref string) bool {
		digest := v1.ImageDigest(ref)
		return digest != "" && digest == image || v1.ImageName(ref) == v1.ImageName(image)
	}
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		v, ok := o.(*v1.Volume)
		return ok && v.Status.Standby.Node == node && slices.ContainsFunc(v.Status.Standby.Images, names)
	})
}

// needImage reports whether a node needs an image for one of its tasks or CronJobs, from what it sees.
func needImage(all []meta.Object, image string) bool {
	services := map[string]bool{} // with tasks on the node
	for _, o := range all {
		if c, ok := o.(*v1.CronJob); ok && runsNeedImage(c, image) {
			return true
		}
		// A task that shows a run has the image that the node itself has reported.
		if t, ok := o.(*v1.Task); ok && t.Metadata.Annotations[v1.AnnotationRunUID] == "" {
			if v1.NamesImage(t, image) {
				return true
			}
			services[t.Spec.Service] = true
		}
	}
	for _, o := range all {
		if s, ok := o.(*v1.Service); ok && services[s.Metadata.Name] && s.Status.Image.Digest == image {
			return true
		}
	}
	return false
}
