// Package images tells a node which images it must keep even if its disk is nearly full: those of services, those of their earlier
// revisions, and on a manager those that people have pinned.
package images

import (
	"context"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Name of the controller.
const Name = "agent/images"

// Controller works on all images at once.
type Controller struct {
	Host host.ImageRetainer
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Service", Items: serviceChanged}, {Kind: "ImageCopy"}, {Kind: "Cluster"}},
	}
}

// serviceChanged ignores most changes of a service's status.
func serviceChanged(old, new meta.Object) []string {
	if old != nil && new != nil && slices.Equal(imagesOf(old.(*v1.Service)), imagesOf(new.(*v1.Service))) {
		return nil
	}
	return control.One(old, new)
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	all := []string{}
	for _, s := range control.List[v1.Service](tx) {
		all = append(all, imagesOf(s)...)
	}
	for _, i := range control.List[v1.ImageCopy](tx) {
		if i.Spec.Pinned {
			all = append(all, i.Spec.Digest)
		}
	}
	slices.Sort(all)
	return control.Result{}, c.Host.Protect(ctx, slices.Compact(all))
}

// imagesOf returns the images of a service: by name until the name is resolved, and by digest, including earlier ones.
func imagesOf(s *v1.Service) []string {
	out := slices.Concat(s.Spec.AllImages(), s.Status.PreviousContainerImages, s.Status.Image.Containers)
	for _, image := range out {
		if _, digest, ok := strings.Cut(image, "@"); ok {
			out = append(out, digest)
		}
	}
	if d := s.Status.Image.Digest; d != "" {
		out = append(out, d)
	}
	return append(out, s.Status.PreviousImages...)
}
