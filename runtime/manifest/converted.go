package manifest

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// What is converted from Compose or Kubernetes depends in a few fields on what the cluster has.

// keepSharedVolumes returns the objects with access ManyWriters in the anonymous volumes that replicas share already.
// A Compose file has no way to say that, and a volume with data cannot get a single writer again.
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

// keepHostname leaves a service in the host's network the host names of its tasks, if it has data. A converter names it
// after its node, but a program may keep its data under its host name, as RabbitMQ does.
func keepHostname(s, stored *v1.Service) {
	isConverted := isCompose(s) || s.Metadata.Annotations[v1.AnnotationKubernetes] != ""
	hasOwnNames := stored.Spec.HostNetwork && stored.Spec.Hostname == ""
	hasData := stored.Spec.WritesStorage() || stored.Spec.HasWritableSources() || len(stored.Status.ImageVolumes) > 0
	if isConverted && hasOwnNames && hasData && s.Spec.HostNetwork && s.Spec.Hostname == "{{.Node.Hostname}}" {
		s.Spec.Hostname = ""
	}
}

// restartForHealthcheck restarts a service if only its use of the image's HEALTHCHECK changes, which is not in the
// template. A first value only records what the service does already.
func restartForHealthcheck(s, stored *v1.Service) {
	was, is := stored.Metadata.Annotations[v1.AnnotationHealthcheck], s.Metadata.Annotations[v1.AnnotationHealthcheck]
	if was != "" && is != "" && was != is && !ReplacesTasks(stored, s) {
		markRestarted(s)
	}
}

func markRestarted(s *v1.Service) {
	s.Metadata.Annotate(v1.AnnotationRestartedAt, time.Now().UTC().Format(time.RFC3339Nano))
}
