package sops

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/policy/composename"
)

// KeepSubmitted is for files that are read again unasked, as at the start of a kiosk. submitted returns the objects
// that they gave before, or nil if one was saved since.
func (d *Decrypter) KeepSubmitted(submitted func(*loader.Result) ([]meta.Object, error)) {
	d.submitted = submitted
}

// laterAnnotations are those of Compose objects that a revision of the last release may lack.
var laterAnnotations = []string{v1.AnnotationHealthcheck,
	composename.AnnotationContainerName, composename.AnnotationExpose, composename.ProjectLabel, composename.ServiceLabel,
	composename.AnnotationSource, composename.AnnotationProfiles}

// keepUnmarked leaves out the annotations that the submitted objects lack, until a file is saved.
// Otherwise the same files would be a new revision, and one that was rolled back would be tried again.
func (d *Decrypter) keepUnmarked(r *loader.Result) error {
	isMarked := func(o meta.Object) bool {
		return slices.ContainsFunc(laterAnnotations, func(name string) bool { return o.Meta().Annotations[name] != "" })
	}
	if d.submitted == nil || !slices.ContainsFunc(r.Objects(), isMarked) {
		return nil
	}
	submitted, err := d.submitted(r)
	for _, o := range r.Objects() {
		i := slices.IndexFunc(submitted, func(earlier meta.Object) bool { return earlier.Key() == o.Key() })
		for _, name := range laterAnnotations {
			if i >= 0 && submitted[i].Meta().Annotations[name] == "" {
				delete(o.Meta().Annotations, name)
			}
		}
	}
	return err
}
