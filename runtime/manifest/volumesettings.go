package manifest

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// annotationStated on a volume lists the protections that its last file has stated, separated by spaces. Only
// those end when a file lacks them.
const annotationStated = "io.warren.stated"

// keepVolumeSettings gives volumes the protections that somebody has set by hand, and those of Compose files also what
// that format has no words for.
func (o Options) keepVolumeSettings(objects []meta.Object, there map[meta.Key]meta.Object) []meta.Object {
	objects = slices.Clone(objects)
	for i, x := range objects {
		v, ok := x.(*v1.Volume)
		if !ok {
			continue
		}
		stored, exists := there[v.Key()].(*v1.Volume)
		if !exists {
			stored = &v1.Volume{}
		}
		v, stored = meta.CloneOf(v), meta.CloneOf(stored)
		keepProtections(v, stored)
		if exists && o.isOfCompose(v) {
			keepUnknownToCompose(&v.Spec, stored)
		}
		objects[i] = v
	}
	return objects
}

// isOfCompose is false for the manifests that warrenctl convert prints, although they have the same annotations.
func (o Options) isOfCompose(v *v1.Volume) bool {
	return slices.Contains(o.Projects, composename.Label(composename.OriginOf(v).Project)) ||
		slices.Contains(o.Projects, v.Metadata.Annotations[AnnotationProject])
}

func keepProtections(v, stored *v1.Volume) {
	var stated []string
	wasStated := strings.Fields(stored.Metadata.Annotations[annotationStated])
	keeps := func(field string, every meta.Duration) bool {
		if every > 0 {
			stated = append(stated, field)
		}
		return every == 0 && !slices.Contains(wasStated, field)
	}
	if keeps("backup", v.Spec.Backup.Every) {
		v.Spec.Backup = stored.Spec.Backup
	}
	if keeps("snapshots", v.Spec.Snapshots.Every) {
		v.Spec.Snapshots = stored.Spec.Snapshots
	}
	if keeps("standby", v.Spec.Standby.Every) {
		v.Spec.Standby = stored.Spec.Standby
	}
	v.Metadata.Annotate(annotationStated, strings.Join(stated, " "))
}

func keepUnknownToCompose(s *v1.VolumeSpec, stored *v1.Volume) {
	was := stored.Spec
	s.Retain, s.Size, s.Node, s.Adopt, s.Path = was.Retain, was.Size, was.Node, was.Adopt, was.Path
	// The access is counted from the active profiles, and a volume with data cannot get a single writer again.
	if was.Access == v1.ManyWriters && stored.Status.Node != "" {
		s.Access = was.Access
	}
}
