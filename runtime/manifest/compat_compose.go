package manifest

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// keepSharedVolumes returns the objects with access ManyWriters in the anonymous volumes that replicas share already, as release 0.2
// made them do. A Compose file has no way to say that, and a volume with data cannot get a single writer again.
func keepSharedVolumes(objects []meta.Object, there map[meta.Key]meta.Object) []meta.Object {
	shared := map[meta.Key]bool{}
	for _, o := range objects {
		for name := range strings.FieldsSeq(o.Meta().Annotations[v1.AnnotationAnonymousVolumes]) {
			key := meta.Key{Kind: v1.VolumeKind.Name, Name: name}
			v, ok := there[key].(*v1.Volume)
			shared[key] = ok && v.Spec.Access == v1.ManyWriters
		}
	}
	objects = slices.Clone(objects)
	for i, o := range objects {
		if v, ok := o.(*v1.Volume); ok && shared[v.Key()] {
			v = meta.CloneOf(v)
			v.Spec.Access, objects[i] = v1.ManyWriters, v
		}
	}
	return objects
}

// oldAddresses finds the services of a project from release 0.2 that get addresses of their own. Until then their
// names resolved to tasks, and a proxy that has resolved one fails as soon as that task is replaced.
func (c *checker) oldAddresses() {
	var names []string
	for _, step := range c.steps {
		from, was := step.From.(*v1.Service)
		to, is := step.To.(*v1.Service)
		if !was || !is {
			continue
		}
		if !v1.HasAllPorts(from) && v1.HasAllPorts(to) {
			names = append(names, step.Key.Name)
		}
	}
	if len(names) > 1 {
		c.add(AddressesChanged, meta.Key{}, "the names of %s now keep their addresses, but a running proxy like nginx "+
			"remembers those of tasks, and fails when they are replaced; restart it once: warrenctl restart service/NAME",
			strings.Join(names, ", "))
	}
}

// restartForHealthcheck restarts a service if only its use of the image's HEALTHCHECK changes, which is not in the
// template. Releases before 0.2.5 wrote nothing about that, so a first value is no change of the file.
func restartForHealthcheck(s, stored *v1.Service) {
	was, is := stored.Metadata.Annotations[v1.AnnotationHealthcheck], s.Metadata.Annotations[v1.AnnotationHealthcheck]
	if was != "" && is != "" && was != is && !ReplacesTasks(stored, s) {
		s.Metadata.Annotate(v1.AnnotationRestartedAt, time.Now().UTC().Format(time.RFC3339Nano))
	}
}
