package apply

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

// warnAboutData names what an apply does to data, or to its protection, that the files do not show.
func warnAboutData(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan) {
	warnAboutHostPaths(p, ctx, s, plan)
	var services []manifest.Step
	for _, step := range plan.Steps {
		if step.Action != manifest.Created && step.Action != manifest.Configured {
			continue
		}
		switch to := step.To.(type) {
		case *v1.Volume:
			if from, ok := step.From.(*v1.Volume); ok {
				warnRemovedSchedules(p, from, to)
			}
		case *v1.Service:
			if from, ok := step.From.(*v1.Service); ok {
				warnHiddenVolumes(p, from, to)
			}
			if len(to.Spec.Volumes()) > 0 {
				services = append(services, step)
			}
		}
	}
	if len(services) == 0 && len(seededMounts(plan)) == 0 {
		return
	}
	all, _, _ := s.Only(v1.VolumeKind.Name).List(ctx) // the apply does not fail for want of a warning
	warnUnusedSeeds(p, plan, all)
	for _, o := range printer.SortedByKind(v1.VolumeKind, resource.OfKind(v1.VolumeKind, all)) {
		for _, step := range services {
			if old := o.(*v1.Volume); old.Metadata.Annotations[v1.AnnotationImageVolumeOf] == step.Key.Name && old.Status.Made {
				warnCoveredVolume(p, plan, step, old)
			}
		}
	}
}

// warnAbandonedVolumes warns if a converted service gets an empty volume in place of its data. It has to look before the apply.
func warnAbandonedVolumes(p *ctl.Program, ctx context.Context, s *client.Store, objects []meta.Object, o manifest.Options) {
	all, _ := manifest.FindAbandoned(ctx, s, objects, o, func(x *v1.Service) bool { // the apply does not fail for want of a warning
		return x.Metadata.Annotations[v1.AnnotationCompose] != "" || x.Metadata.Annotations[v1.AnnotationKubernetes] != ""
	})
	for _, a := range all {
		if !a.OfImage || a.Service != a.Successor { // see warnCoveredVolume
			p.Note("warning: %s", a)
		}
	}
}

func warnRemovedSchedules(p *ctl.Program, from, to *v1.Volume) {
	const text = "warning: volume %s loses its schedule of %s, since the files have no spec.%s; to keep it, add it to a manifest " +
		"(for a Compose file: warrenctl convert)"
	if from.Spec.Backup.Every > 0 && to.Spec.Backup.Every == 0 {
		p.Note(text, to.Metadata.Name, fmt.Sprintf("backups every %s", from.Spec.Backup.Every), "backup")
	}
	if from.Spec.Snapshots.Every > 0 && to.Spec.Snapshots.Every == 0 {
		p.Note(text, to.Metadata.Name, fmt.Sprintf("snapshots every %s", from.Spec.Snapshots.Every), "snapshots")
	}
}

// warnCoveredVolume warns if a service gets a volume at or above the path at which it has had old, a volume of its image.
func warnCoveredVolume(p *ctl.Program, plan manifest.Plan, step manifest.Step, old *v1.Volume) {
	dir, name := old.Metadata.Annotations[v1.AnnotationImageVolumePath], old.Metadata.Name
	m := mountAbove(step.To.(*v1.Service), dir)
	if m == nil || m.Volume == "" || m.Volume == name {
		return
	}
	if from, ok := step.From.(*v1.Service); ok {
		if mountAbove(from, dir) != nil {
			return
		}
	} else if !slices.ContainsFunc(plan.Steps, func(s manifest.Step) bool {
		return s.Action == manifest.Created && s.Key.Kind == v1.VolumeKind.Name && s.Key.Name == m.Volume
	}) { // a service that is applied again after it was deleted has had that volume before
		return
	}
	how := fmt.Sprintf("warrenctl volume export %s | warrenctl volume import %s -", name, m.Volume)
	if below := strings.TrimPrefix(dir, m.Target()); below != "" {
		how = fmt.Sprintf("mkdir -p %[1]s && warrenctl volume export %s | sudo tar -xp --numeric-owner -C %[1]s && "+
			"sudo warrenctl volume import %[3]s %[3]s", path.Join(m.Volume, below), name, m.Volume)
	}
	p.Note("warning: service %s stored %s in volume %s, and now gets volume %s there, and the data is not copied automatically; "+
		"to copy it over: %s",
		step.Key.Name, dir, name, m.Volume, how)
}

// mountAbove returns the innermost mount of a service at or above a directory, or nil.
func mountAbove(s *v1.Service, dir string) (found *v1.Mount) {
	for i := range s.Spec.Mounts {
		m := &s.Spec.Mounts[i]
		if strings.HasPrefix(dir+"/", m.Target()+"/") && (found == nil || len(m.Target()) > len(found.Target())) {
			found = m
		}
	}
	return found
}
