package sops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
)

// KeepSubmitted is for files that are read again unasked, as at the start of a kiosk, and must replace no task only
// because Warren was upgraded. submitted returns the objects that they gave before, or nil if one was saved since.
func (d *Decrypter) KeepSubmitted(submitted func(*loader.Result) ([]meta.Object, error)) {
	d.submitted = submitted
}

// fitServices adapts the services that release 0.2.3 converted differently to the site.
func (d *Decrypter) fitServices(ctx context.Context, r *loader.Result) error {
	if d.connect == nil || !r.HasCorrectedServices() {
		return nil
	}
	uncorrected, err := cmp.Or(d.misread, r).ReloadUncorrected(ctx)
	if err == nil && len(d.files) > 0 {
		_, err = d.replaceTokens(uncorrected)
	}
	if err != nil { // that release cannot have applied these files
		return ctx.Err()
	}
	d.usedCluster = true
	site, err := d.connect()
	if err != nil {
		return err
	}
	var submitted []meta.Object
	if d.submitted != nil {
		if submitted, err = d.submitted(r); err != nil {
			return err
		}
	}
	if err := r.FitTo(ctx, site, uncorrected, submitted); !errors.Is(err, store.ErrForbidden) {
		return err
	}
	return nil // whoever may not read the site cannot apply to it either, and is told so then
}

// laterAnnotations are those that the conversion of a Compose file has written only since release 0.2.5 or later.
var laterAnnotations = []string{v1.AnnotationHealthcheck,
	composename.AnnotationContainerName, composename.AnnotationExpose, composename.ProjectLabel, composename.ServiceLabel,
	composename.AnnotationSource, composename.AnnotationProfiles}

// keepUnmarked leaves out the annotations that an earlier release did not write, until a file is saved.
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

var socketAnnotations = []string{composename.AnnotationContainerName, composename.AnnotationExpose}

// dropHiddenFromSocket leaves out the encrypted values of a Compose service that only the Docker socket would show.
// Release 0.2.5 ignored those keys, so they must not make a file fail.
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

// dropLikeMasked removes from a decrypted object, which may be nil, what dropHiddenFromSocket has removed from its masked form.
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
