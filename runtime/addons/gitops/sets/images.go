package sets

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/store"
)

// annotationPinned on a Service or CronJob has the images whose digests PinImages has added, as opposed to its author.
const annotationPinned = "images.warren.io/pinned"

// PinImages returns manifests in which services name the digest of each imported tag that has moved since they resolved
// it. That makes new content a change of the template, which is rolled out, judged and rolled back like any other. Other
// tags stay as they are written, so that nothing restarts without need. A CronJob has no revisions, so it always names
// the digest of a tag that it shares with a service, and a rollback takes both back.
func (s Store) PinImages(ctx context.Context, objects []meta.Object) ([]meta.Object, error) {
	all, err := manifest.ListKinds(ctx, s.Store, v1.ServiceKind.Name, v1.RevisionKind.Name, v1.ImageCopyKind.Name)
	if err != nil {
		return nil, err
	}
	known := knownTags{
		imported:  map[string]string{},
		pinned:    map[serviceTag]string{},
		services:  map[string]*v1.Service{},
		templates: map[string]*v1.TaskTemplate{},
		earlier:   map[serviceTag][]string{},
	}
	for _, o := range all {
		known.add(o)
	}
	objects = slices.Clone(objects)
	shared := map[string]string{} // digests by full name
	for i, o := range objects {
		if svc, ok := o.(*v1.Service); ok {
			objects[i] = pin(svc, func(tag serviceTag) string {
				shared[tag.fullName] = known.imported[tag.fullName]
				return known.digestFor(tag)
			})
		}
	}
	for i, o := range objects {
		if c, ok := o.(*v1.CronJob); ok {
			objects[i] = pin(c, func(tag serviceTag) string { return shared[tag.fullName] })
		}
	}
	return objects, nil
}

// NoteImports annotates services with the digests of their imported tags, which restarts nothing. PinImages does not
// know that a tag has moved if it has never run well, so a repaired image would be left out as a known failure.
func (s Store) NoteImports(ctx context.Context, objects []meta.Object) error {
	copies, _, err := list[v1.ImageCopy](ctx, s.Store)
	if err != nil {
		return err
	}
	known := knownTags{imported: map[string]string{}}
	for _, c := range copies {
		known.add(c)
	}
	for _, o := range objects {
		svc, ok := o.(*v1.Service)
		if !ok {
			continue
		}
		var digests []string
		for _, tag := range svc.Spec.Tags() {
			if digest := known.imported[v1.FullImageName(tag.Image)]; digest != "" {
				digests = append(digests, digest)
			}
		}
		if len(digests) > 0 {
			svc.Metadata.Annotate(undo.AnnotationImported, strings.Join(digests, " "))
		}
	}
	return nil
}

// withoutImports undoes NoteImports for what is applied, which must not differ from the user's files.
func withoutImports(objects ...meta.Object) []meta.Object {
	objects = slices.Clone(objects)
	for i, o := range objects {
		if o.Meta().Annotations[undo.AnnotationImported] != "" {
			objects[i] = o.Clone()
			objects[i].Meta().Annotate(undo.AnnotationImported, "")
		}
	}
	return objects
}

// HasMovedImages reports whether PinImages would change the applied manifests of a set.
func (s Store) HasMovedImages(ctx context.Context, name string) (bool, error) {
	set, err := s.Get(ctx, name)
	if errors.Is(err, store.ErrNotFound) {
		return false, nil
	} else if err != nil || set.Status.Applied.Content == "" {
		return false, err
	}
	applied, err := s.objects(ctx, set.Status.Applied)
	if err != nil {
		return false, err
	}
	pinned, err := s.PinImages(ctx, applied)
	if err != nil {
		return false, err
	}
	samePins := func(a, b meta.Object) bool { return slices.Equal(pinsOf(a), pinsOf(b)) }
	return !slices.EqualFunc(applied, pinned, samePins), nil
}

func pinsOf(o meta.Object) []string { return strings.Fields(o.Meta().Annotations[annotationPinned]) }

// serviceTag is a tag as a service uses it.
type serviceTag struct{ service, fullName string }

func tagOf(service, image string) serviceTag {
	tag, _, _ := strings.Cut(image, "@")
	return serviceTag{service, v1.FullImageName(tag)}
}

// knownTags has the digests that tags stand for.
type knownTags struct {
	imported  map[string]string // by full name
	pinned    map[serviceTag]string
	services  map[string]*v1.Service
	templates map[string]*v1.TaskTemplate // by the name of the revision
	earlier   map[serviceTag][]string     // a restored revision would bring these back
}

func (k *knownTags) add(o meta.Object) {
	switch o := o.(type) {
	case *v1.ImageCopy:
		if o.Spec.Imported {
			k.imported[o.Spec.Name] = o.Spec.Digest
		}
	case *v1.Service:
		for _, image := range pinsOf(o) {
			k.pinned[tagOf(o.Metadata.Name, image)] = v1.ImageDigest(image)
		}
		k.services[o.Metadata.Name] = o
	case *v1.Revision:
		k.templates[o.Metadata.Name] = &o.Spec.Template
		for _, tag := range o.Spec.Template.Tags() {
			key := tagOf(o.Spec.Service, tag.Image)
			k.earlier[key] = append(k.earlier[key], o.Status.Image.DigestOfTag(tag))
		}
	}
}

// running returns the digest that a service runs under a tag, or "". After a rollback, and while it waits for a job,
// its status is about other tags than those of its spec.
func (k *knownTags) running(of serviceTag) string {
	svc := k.services[of.service]
	if svc == nil {
		return ""
	}
	revision := v1.RevisionName(of.service, svc.Status.Image.Template)
	for _, tag := range cmp.Or(k.templates[revision], &svc.Spec.TaskTemplate).Tags() {
		if tagOf(of.service, tag.Image) == of {
			return svc.Status.Image.DigestOfTag(tag)
		}
	}
	return ""
}

// digestFor returns the digest that a service has to name for a tag, or "".
func (k *knownTags) digestFor(tag serviceTag) string {
	imported := k.imported[tag.fullName]
	if pinned := k.pinned[tag]; pinned != "" { // taking the digest away would be a change, too
		return cmp.Or(imported, pinned)
	}
	resolved := k.earlier[tag]
	if running := k.running(tag); running != "" {
		resolved = []string{running}
	}
	if slices.ContainsFunc(resolved, func(digest string) bool { return digest != "" && digest != imported }) {
		return imported
	}
	return ""
}

// pin returns a service or CronJob whose tags have the digests that digestFor returns.
func pin(written meta.Object, digestFor func(serviceTag) string) meta.Object {
	o := written.Clone()
	template := v1.LiveTemplateOf(o)
	images := []*string{&template.Image}
	for _, containers := range [][]v1.Container{template.InitContainers, template.Sidecars} {
		for i := range containers {
			images = append(images, &containers[i].Image)
		}
	}
	var pins []string
	for _, image := range images {
		tag, _, hasDigest := strings.Cut(*image, "@")
		if hasDigest && !slices.Contains(pinsOf(written), *image) {
			continue
		}
		if digest := digestFor(tagOf(o.Key().Name, tag)); digest != "" {
			*image = tag + "@" + digest
			pins = append(pins, *image)
		}
	}
	if len(pins) == 0 {
		return written
	}
	o.Meta().Annotate(annotationPinned, strings.Join(pins, " "))
	return o
}
