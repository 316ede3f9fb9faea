package sops

import (
	"maps"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

var socketAnnotations = []string{composename.AnnotationContainerName, composename.AnnotationExpose}

// dropHiddenFromSocket leaves out the encrypted values of a Compose service that only the Docker socket would show.
// No task needs them, so they are no reason to refuse a file.
func (d *Decrypter) dropHiddenFromSocket(o meta.Object) {
	s, ok := o.(*v1.Service)
	if !ok || s.Metadata.Annotations[v1.AnnotationCompose] == "" {
		return
	}
	isHidden := func(key, value string) bool {
		_, found := d.find(key + " " + value)
		return found
	}
	for _, name := range socketAnnotations {
		if isHidden(name, s.Metadata.Annotations[name]) {
			s.Metadata.Annotate(name, "")
		}
	}
	maps.DeleteFunc(s.Spec.DockerLabels, isHidden)
}

// dropLikeMasked removes from a decrypted object, which may be nil, what dropHiddenFromSocket has removed from its
// masked form.
func dropLikeMasked(decrypted, masked meta.Object) {
	s, ok := decrypted.(*v1.Service)
	if !ok || s.Metadata.Annotations[v1.AnnotationCompose] == "" {
		return
	}
	for _, name := range socketAnnotations {
		s.Metadata.Annotate(name, masked.Meta().Annotations[name])
	}
	s.Spec.DockerLabels = masked.(*v1.Service).Spec.DockerLabels
}
