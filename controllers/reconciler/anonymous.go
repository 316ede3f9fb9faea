package reconciler

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// annotationAnonymousOf on the anonymous volume of a replica names that of the first replica, which the template mounts.
const annotationAnonymousOf = "warren.io/anonymous-volume-of"

// anonymousVolumeName returns the name of a slot's anonymous volume. The first slot has the one that the template names, so that
// its data stays where it is when the service is scaled.
func anonymousVolumeName(first string, s slot) string {
	if s.number <= 1 {
		return first
	}
	sum := sha256.Sum256([]byte(first))
	suffix := fmt.Sprintf("-%d-%x", s.number, sum[:4])
	return strings.TrimRight(first[:min(len(first), meta.MaxName-len(suffix))], "-.") + suffix
}

// isAnonymous reports whether each replica has its own volume in the place of one that the template names. v is nil if that does not
// exist. The annotation is no part of the template, so after a rollback only the volume of the second replica may tell.
func isAnonymous(tx *control.Tx, svc *v1.Service, name string, v *v1.Volume) bool {
	if svc.Spec.Mode == v1.Global || v != nil && (v.Spec.Access != v1.SingleWriter || v.Spec.PerSlot || v.Spec.Remote()) {
		return false
	}
	if slices.Contains(strings.Fields(svc.Metadata.Annotations[v1.AnnotationAnonymousVolumes]), name) {
		return true
	}
	if *svc.Spec.Replicas < 2 {
		return false
	}
	_, ok := control.Get[v1.Volume](tx, anonymousVolumeName(name, slot{number: 2}))
	return ok
}

// checkAnonymousVolumes finds out which replicas have their volume already.
func (s *dependencies) checkAnonymousVolumes(tx *control.Tx, svc *v1.Service, first string) {
	own := perSlot{Volume: meta.New[v1.Volume](first), there: map[string]bool{}, anonymous: true}
	for i := range *svc.Spec.Replicas {
		name := anonymousVolumeName(first, slot{number: i + 1})
		v, ok := control.Get[v1.Volume](tx, name)
		if own.there[name] = ok; ok && !v.Metadata.Deleted.IsZero() {
			s.setMissing("volume %s is being deleted", name)
		}
		s.exclusive = append(s.exclusive, name)
	}
	s.perSlot = append(s.perSlot, own)
}

// newAnonymousVolumes returns the anonymous volumes that a slot lacks. They have no owner, so they outlive the service.
func (d *planner) newAnonymousVolumes(s slot) (made []*v1.Volume) {
	for _, p := range d.perSlot {
		name := anonymousVolumeName(p.Metadata.Name, s)
		if !p.anonymous || p.there[name] || slices.ContainsFunc(d.volumes, func(v *v1.Volume) bool { return v.Metadata.Name == name }) {
			continue
		}
		v := meta.New[v1.Volume](name)
		v.Metadata.Annotate(annotationAnonymousOf, p.Metadata.Name)
		made = append(made, v)
	}
	return made
}
