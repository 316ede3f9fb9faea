package resource

import (
	"context"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/store"
)

// volumesOf returns the volumes that a service names. It skips those that cannot be read, since it serves only warnings.
func volumesOf(ctx context.Context, s store.Store, svc *v1.Service) (out []*v1.Volume) {
	for _, name := range meta.SortedKeys(svc.Spec.Volumes()) {
		if o, err := s.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: name}); err == nil {
			out = append(out, o.(*v1.Volume))
		}
	}
	return out
}

// WarnSingleWriter warns that only one task of a service can run, if all of them would write the same SingleWriter volume.
func WarnSingleWriter(p *ctl.Program, ctx context.Context, s store.Store, svc *v1.Service) {
	anonymous := strings.Fields(svc.Metadata.Annotations[v1.AnnotationAnonymousVolumes])
	for _, v := range volumesOf(ctx, s, svc) {
		name := v.Metadata.Name
		if svc.Spec.Volumes()[name] && v.Spec.Access == v1.SingleWriter && !v.Spec.PerSlot && !slices.Contains(anonymous, name) {
			p.Note("warning: only one task of service/%s can run, since volume %s has access SingleWriter; see warrenctl help storage",
				svc.Metadata.Name, name)
		}
	}
}

// WarnDataOnDownNode warns that new tasks of a service cannot start, if one of its volumes is on a node that is down.
func WarnDataOnDownNode(p *ctl.Program, ctx context.Context, s store.Store, svc *v1.Service) {
	for _, v := range volumesOf(ctx, s, svc) {
		if v.Status.Node == "" || v.Spec.Remote() {
			continue
		}
		if o, err := s.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: v.Status.Node}); err == nil && o.(*v1.Node).Status.State == v1.NodeDown {
			p.Note("warning: volume %s of service/%s is on node %s, which is Down; the new task starts when that node is back",
				v.Metadata.Name, svc.Metadata.Name, v.Status.Node)
		}
	}
}
