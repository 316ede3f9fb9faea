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
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/composename"
)

// newVolumes returns the volumes that the next task of a slot lacks. ok is false while one is being deleted.
func (b *taskBuilder) newVolumes(p *plan, s slot) (volumes []*v1.Volume, ok bool) {
	volumes, ok = b.newImageVolumes(p, s)
	volumes = slices.Concat(volumes, b.newSlotVolumes(s), b.newAnonymousVolumes(s))
	return slices.DeleteFunc(volumes, p.createsVolume), ok
}

// newSlotVolumes returns the missing volumes of a slot.
func (b *taskBuilder) newSlotVolumes(s slot) (made []*v1.Volume) {
	for _, p := range b.refs.perSlot {
		if !p.Spec.PerSlot {
			continue
		}
		name := v1.SlotVolumeName(p.Metadata.Name, s.number, s.node)
		if p.there[name] {
			continue
		}
		v := meta.New[v1.Volume](name)
		v.Metadata.Owner, v.Spec = meta.OwnerOf(p.Volume), v1.SlotVolumeSpec(p.Volume, name, v1.VolumeSpec{})
		made = append(made, v)
	}
	return made
}

// of returns the name and the spec of the volume that a slot has in the place of p.
func (p perSlot) of(s slot) (string, v1.VolumeSpec) {
	switch name := p.Metadata.Name; {
	case p.Spec.PerSlot:
		name = v1.SlotVolumeName(name, s.number, s.node)
		return name, v1.SlotVolumeSpec(p.Volume, name, v1.VolumeSpec{})
	case p.anonymous:
		return anonymousVolumeName(name, s), p.Spec
	default:
		return name, p.Spec
	}
}

// hasFormerShare reports whether a task has a remote volume at a place that the volume no longer names. It would write
// there until its next start, and other tasks to the new place.
func (o *observed) hasFormerShare(t *v1.Task) bool {
	for _, p := range o.refs.perSlot {
		name, spec := p.of(slotOf(t))
		for m := range t.Spec.AllMounts() {
			isOfVolume := m.Volume == name && m.Share != nil
			if isOfVolume && (m.Share.Source != spec.Source || m.Share.Path != spec.Path) {
				return true
			}
		}
	}
	return false
}

// mount sets the volumes of the slot and the remote directories in a task.
func (o *observed) mount(t *v1.Task, s slot, volumes []perSlot) {
	for m := range t.Spec.AllMounts() {
		m.Share = nil // only Warren sets it
	}
	for _, p := range volumes {
		own, spec := p.of(s)
		if own != p.Metadata.Name {
			t.Spec.SlotVolumes = append(t.Spec.SlotVolumes, own)
		}
		for m := range t.Spec.AllMounts() {
			if m.Volume == p.Metadata.Name {
				m.Volume, m.Share = own, spec.Share()
				if m.Share != nil && spec.Access == v1.SingleWriter && !m.ReadOnly {
					m.Share.Lease = o.refs.lease
				}
			}
		}
		if key := (v1.Source{Kind: v1.SecretKind.Name, Name: spec.Credentials}); key.Name != "" {
			t.Spec.Sources = append(slices.DeleteFunc(slices.Clone(t.Spec.Sources), func(x v1.Source) bool { return x == key }), key)
		}
	}
}

// annotationAnonymousOf on the anonymous volume of a replica names that of the first replica, which the template
// mounts.
const annotationAnonymousOf = "warren.io/anonymous-volume-of"

// anonymousVolumeName returns the name of a slot's anonymous volume. The first slot has the one that the template
// names, so that its data stays where it is when the service is scaled.
func anonymousVolumeName(first string, s slot) string {
	if s.number <= 1 {
		return first
	}
	sum := sha256.Sum256([]byte(first))
	suffix := fmt.Sprintf("-%d-%x", s.number, sum[:4])
	return strings.TrimRight(first[:min(len(first), meta.MaxName-len(suffix))], "-.") + suffix
}

// newAnonymousVolumes returns the anonymous volumes that a slot lacks. They have no owner, so they outlive the
// service.
func (b *taskBuilder) newAnonymousVolumes(s slot) (made []*v1.Volume) {
	for _, p := range b.refs.perSlot {
		name := anonymousVolumeName(p.Metadata.Name, s)
		if !p.anonymous || p.there[name] {
			continue
		}
		v := meta.New[v1.Volume](name)
		v.Metadata.Annotate(annotationAnonymousOf, p.Metadata.Name)
		made = append(made, v)
	}
	return made
}

// imageVolumeName returns the name of a slot's Volume for a path that the image declares, like
// shop-db-1-data-3fa2c1d0. It follows from names alone, so that a service finds its data when it is created again.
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

// lacksImageVolumes reports whether a task has found volumes in its image, for which its node holds it back.
func (o *observed) lacksImageVolumes(t *v1.Task) bool {
	return len(t.Status.Unmounted) > 0 && policy.NeedsImageVolumes(t, func() []*v1.Node { return o.nodes })
}

// imageMounts returns the mounts that a slot needs in addition to those of a template.
func (b *taskBuilder) imageMounts(template *v1.TaskTemplate, s slot) (mounts []v1.Mount) {
	if len(b.data.imageVolumes) == 0 {
		return nil
	}
	for _, p := range template.Unmounted(b.data.imageVolumes) {
		mounts = append(mounts, v1.Mount{Path: p, Volume: imageVolumeName(b.svc.Metadata.Name, s, p)})
	}
	return mounts
}

// mountImageVolumes adds the volumes of the image to a new task. Its earlier template gets only those that the task
// has.
func (b *taskBuilder) mountImageVolumes(t *v1.Task, s slot) {
	mounts := b.imageMounts(&t.Spec.TaskTemplate, s)
	for _, m := range mounts {
		t.Spec.Mounts, t.Spec.SlotVolumes = append(t.Spec.Mounts, m), append(t.Spec.SlotVolumes, m.Volume)
	}
	if e := t.Spec.Earlier; e != nil && e.Template != nil {
		for _, m := range b.imageMounts(e.Template, s) {
			if slices.Contains(mounts, m) {
				e.Template.Mounts = append(e.Template.Mounts, m)
			}
		}
	}
}

// newImageVolumes returns the Volumes that a slot lacks for its image. They have no owner, so they outlive the
// service. ok is false while one is being deleted.
func (b *taskBuilder) newImageVolumes(p *plan, s slot) (made []*v1.Volume, ok bool) {
	for _, m := range b.imageMounts(&b.svc.Spec.TaskTemplate, s) {
		switch v, there := b.volume(m.Volume); {
		case there && !v.Metadata.Deleted.IsZero():
			p.explain(nil, "volume %s is being deleted", m.Volume)
			p.requeueAfter(time.Second) // nothing refers to it, so its end triggers no run
			return nil, false
		case !there:
			v := meta.New[v1.Volume](m.Volume)
			v.Metadata.Annotate(v1.AnnotationImageVolumePath, m.Path)
			v.Metadata.Annotate(v1.AnnotationImageVolumeOf, b.svc.Metadata.Name)
			composename.OriginOf(b.svc).Record(v)
			made = append(made, v)
		}
	}
	return made, true
}

// sharesImageVolume reports whether a task has a volume of its image that its successor has, too. Such a volume has
// a single writer.
func sharesImageVolume(t, next *v1.Task) bool {
	return slices.ContainsFunc(t.Spec.Mounts, func(m v1.Mount) bool { return isImageVolume(t, m) && writes(next, m.Volume) })
}

// home returns the node on which a slot stays, or "".
func (b *taskBuilder) home(s slot) string { return homeIn(b.data.homes, s.number) }

// tieToHome lets a new task run only where its slot has data. A volume goes first, since only a user moves that. The
// task then waits on the volume's node until the user has brought the rest.
func (b *taskBuilder) tieToHome(t *v1.Task, s slot) {
	t.Spec.HostData = b.expectedData(s)
	switch home := b.home(s); {
	case home == "", len(t.Spec.HostData) > 0 && b.dataElsewhere(t, home):
	case b.stopsFirst(t):
		t.Metadata.Annotate(v1.AnnotationFollowsOn, home)
	default:
		t.Metadata.Annotate(v1.AnnotationHome, home)
	}
}

// expectedData returns the host paths at which the next task of a slot has to find data.
func (b *taskBuilder) expectedData(s slot) []string {
	home := b.home(s)
	if home == "" {
		return nil
	}
	n := b.named[home]
	paths := b.svc.Spec.DataPaths()
	if n == nil {
		return paths
	}
	written := b.dataOn(n, s.number)
	for _, t := range b.all {
		if slotOf(t) == s && b.hasWritten(t) {
			written = append(written, t.Spec.DataPaths()...)
		}
	}
	if len(written) == 0 && !slices.Contains(n.Status.Homes, homeName(b.svc.Metadata.Name, s.number)) {
		return paths // another node has taken the name
	}
	return slices.DeleteFunc(paths, func(path string) bool { return !slices.Contains(written, path) })
}
