package reconciler

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// imageVolumeName returns the name of a slot's Volume for a path that the image declares, like shop-db-1-data-3fa2c1d0. It follows from
// names alone, so that a service finds its data when it is created again.
func imageVolumeName(service string, s slot, dir string) string {
	place := cmp.Or(s.node, fmt.Sprint(s.number))
	fit := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}
	name := strings.Map(fit, service+"-"+place+"-"+strings.ToLower(path.Base(dir)))
	sum := sha256.Sum256([]byte(service + " " + place + " " + dir))
	return fmt.Sprintf("%s-%x", strings.TrimRight(name[:min(len(name), meta.MaxName-9)], "-"), sum[:4])
}

// isImageVolume reports whether the reconciler has added a mount to a task.
func isImageVolume(t *v1.Task, m v1.Mount) bool {
	return m.Volume != "" && m.Volume == imageVolumeName(t.Spec.Service, slotOf(t), m.Path)
}

// lacksImageVolumes reports whether a task of a Compose service has found volumes in its image. Its node does not start it.
func lacksImageVolumes(t *v1.Task) bool {
	return len(t.Status.Unmounted) > 0 && t.Metadata.Annotations[v1.AnnotationCompose] != ""
}

// learnImageVolumes records the volumes of the service's images. None is ever forgotten, since it may have data. Mounts count, too: a
// leader of an earlier release drops the list.
func (d *planner) learnImageVolumes() {
	for _, t := range d.liveTasks() {
		var paths []string
		for _, m := range t.Spec.Mounts {
			if len(t.Spec.SlotVolumes) > 0 && isImageVolume(t, m) {
				paths = append(paths, m.Path)
			}
		}
		if lacksImageVolumes(t) {
			paths = append(paths, t.Status.Unmounted...)
		}
		for _, p := range paths {
			if !slices.Contains(d.status.ImageVolumes, p) {
				d.status.ImageVolumes = append(slices.Clone(d.status.ImageVolumes), p)
				d.event(false, v1.ReasonImageVolumes, "the image declares a volume at %s, so each replica gets one: warrenctl get volumes", p)
			}
		}
	}
}

// inheritImageVolumes gives a new service the paths of an earlier one of its name, which its present image may not declare. It need not
// be marked as Compose's: warrenctl 0.2 does not do that, and would start it empty.
func (d *planner) inheritImageVolumes() {
	if d.svc.Status.Count > 0 || d.allVolumes == nil {
		return
	}
	for _, v := range d.allVolumes() {
		a := v.Metadata.Annotations
		if a[v1.AnnotationImageVolumeOf] == d.svc.Metadata.Name && v.Metadata.Deleted.IsZero() && !slices.Contains(d.status.ImageVolumes, a[v1.AnnotationImageVolumePath]) {
			d.status.ImageVolumes = append(slices.Clone(d.status.ImageVolumes), a[v1.AnnotationImageVolumePath])
		}
	}
}

// imageMounts returns the mounts that a slot needs in addition to those of a template.
func (d *planner) imageMounts(template *v1.TaskTemplate, s slot) (mounts []v1.Mount) {
	if len(d.status.ImageVolumes) == 0 {
		return nil
	}
	for _, p := range template.Unmounted(d.status.ImageVolumes) {
		mounts = append(mounts, v1.Mount{Path: p, Volume: imageVolumeName(d.svc.Metadata.Name, s, p)})
	}
	return mounts
}

// mountImageVolumes adds the volumes of the image to a new task. Its earlier template gets only those that the task has.
func (d *planner) mountImageVolumes(t *v1.Task, s slot) {
	mounts := d.imageMounts(&t.Spec.TaskTemplate, s)
	for _, m := range mounts {
		t.Spec.Mounts, t.Spec.SlotVolumes = append(t.Spec.Mounts, m), append(t.Spec.SlotVolumes, m.Volume)
	}
	if e := t.Spec.Earlier; e != nil && e.Template != nil {
		for _, m := range d.imageMounts(e.Template, s) {
			if slices.Contains(mounts, m) {
				e.Template.Mounts = append(e.Template.Mounts, m)
			}
		}
	}
}

// newImageVolumes returns the Volumes that a slot lacks for its image. They have no owner, so they outlive the service. ok is false
// while one is being deleted.
func (d *planner) newImageVolumes(s slot) (made []*v1.Volume, ok bool) {
	for _, m := range d.imageMounts(&d.svc.Spec.TaskTemplate, s) {
		switch v, there := d.volume(m.Volume); {
		case there && !v.Metadata.Deleted.IsZero():
			d.explain(nil, "volume %s is being deleted", m.Volume)
			d.requeueAfter(time.Second) // nothing refers to it, so its end triggers no run
			return nil, false
		case !there && !slices.ContainsFunc(d.volumes, func(v *v1.Volume) bool { return v.Metadata.Name == m.Volume }):
			v := meta.New[v1.Volume](m.Volume)
			v.Metadata.Annotate(v1.AnnotationImageVolumePath, m.Path)
			v.Metadata.Annotate(v1.AnnotationImageVolumeOf, d.svc.Metadata.Name)
			made = append(made, v)
		}
	}
	return made, true
}

// giveImageVolumes replaces a task that has not started by one with the volumes of its image. If it was to succeed another task, the
// update or the move creates a successor again.
func (d *planner) giveImageVolumes(s slot, t *v1.Task) {
	why := happened("the image declares a volume at %s", strings.Join(t.Status.Unmounted, " and "))
	if old := d.leaving[s]; old == nil {
		d.replace(s, why)
	} else if d.room > 0 {
		d.drop(t, why)
		d.tasks[s] = old
		delete(d.leaving, s)
	}
}

// sharesImageVolume reports whether a task has a volume of its image that its successor has, too. Such a volume has a single writer.
func sharesImageVolume(t, next *v1.Task) bool {
	return slices.ContainsFunc(t.Spec.Mounts, func(m v1.Mount) bool { return isImageVolume(t, m) && writes(next, m.Volume) })
}
