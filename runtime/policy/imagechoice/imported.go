package imagechoice

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// This file finds the images that exist only in the cluster although no tag names them any more. A service goes
// on running such an image after an undo, a rollback, a failed update, or a newer import.

// KindsWithImports returns the kinds that Superseded looks at.
func KindsWithImports() []string {
	return []string{v1.ImageCopyKind.Name, v1.ServiceKind.Name, v1.TaskKind.Name, v1.JobKind.Name, v1.CronJobKind.Name}
}

// CollectImports returns the objects of those kinds. each visits all objects of one kind.
func CollectImports(each func(kind string, visit func(meta.Object))) (objects []meta.Object) {
	for _, kind := range KindsWithImports() {
		each(kind, func(o meta.Object) { objects = append(objects, o) })
	}
	return objects
}

// ImportRecords returns the images that were imported or pushed, as their tags are now.
func ImportRecords(objects []meta.Object) (records []v1.ImageCopySpec) {
	for _, o := range objects {
		if c, ok := o.(*v1.ImageCopy); ok && c.Spec.Imported {
			records = append(records, c.Spec)
		}
	}
	return records
}

// Superseded returns the images in use whose tag was imported with other content since, sorted, and named like
// docker.io/library/web@sha256:.... Those with a digest in known count even if their tag has been removed.
func Superseded(objects []meta.Object, known []v1.ImageCopySpec) (images []v1.ImageCopySpec) {
	records := ImportRecords(objects)
	if len(records)+len(known) == 0 {
		return nil
	}
	seen := map[string]bool{}
	for _, o := range objects {
		for _, ref := range ImageUses(o) {
			if seen[ref] {
				continue
			}
			seen[ref] = true
			digest := v1.ImageDigest(ref)
			hadNoRegistry := hasTag(records, ref) || hasDigest(known, digest)
			if hadNoRegistry && !hasDigest(records, digest) {
				name := v1.FullImageName(repository(ref) + "@" + digest)
				images = append(images, v1.ImageCopySpec{Name: name, Digest: digest, Imported: true})
			}
		}
	}
	slices.SortFunc(images, func(a, b v1.ImageCopySpec) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(images)
}

// Orphan returns a superseded image that would no longer count as imported without some records, and an object that
// uses it. The object is nil if there is no such image.
func Orphan(objects []meta.Object, isRemoved func(*v1.ImageCopy) bool) (user meta.Object, image string) {
	records := ImportRecords(objects)
	left := ImportRecords(slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool {
		c, ok := o.(*v1.ImageCopy)
		return ok && isRemoved(c)
	}))
	seen := map[string]bool{}
	for _, o := range objects {
		for _, ref := range ImageUses(o) {
			if seen[ref] || mayBePulled(o, ref) {
				continue
			}
			seen[ref] = true
			digest, losesTag := v1.ImageDigest(ref), hasTag(records, ref) && !hasTag(left, ref)
			if losesTag && !hasDigest(records, digest) {
				return o, repository(ref) + "@" + digest
			}
		}
	}
	return nil, ""
}

// mayBePulled reports whether an object names a registry for an image, and no digest, as it would for a build.
func mayBePulled(o meta.Object, ref string) bool {
	template := v1.TemplateOf(o)
	if t, ok := o.(*v1.Task); ok {
		template = &t.Spec.TaskTemplate
	}
	return namesRegistry(ref) && !slices.ContainsFunc(template.AllImages(), func(image string) bool {
		return v1.ImageDigest(image) != "" && repository(image) == repository(ref)
	})
}

func namesRegistry(ref string) bool { return !strings.HasPrefix(v1.FullImageName(ref), "docker.io/") }

// ImageUses returns the images that an object, which may be nil, runs or is about to run, as far as their digests are known.
// Each has the form web:1@sha256:... or web@sha256:....
func ImageUses(o meta.Object) []string {
	switch o := o.(type) {
	case *v1.Service:
		if r := o.Status.Rollout; r != nil && r.Phase == v1.RolledBack { // the spec has what was rejected
			tag, _, _ := strings.Cut(o.Spec.Image, "@")
			return slices.Concat(withDigests(&v1.TaskTemplate{Image: tag}, o.Status.Image), o.Status.Image.Containers)
		}
		return withDigests(&o.Spec.TaskTemplate, o.Status.Image)
	case *v1.Task: // it may have an earlier template than its service
		if o.Metadata.Owner.Kind != v1.ServiceKind.Name || !o.Metadata.Deleted.IsZero() {
			return nil
		}
		return withDigests(&o.Spec.TaskTemplate, v1.ServiceImage{
			Digest:     cmp.Or(o.Spec.ImageDigest, o.Status.ImageDigest),
			Containers: slices.Concat(v1.PinnedIn(o, v1.AnnotationContainerImages), o.Status.ContainerImages),
		})
	case *v1.Job:
		if !o.Status.Finished() {
			return withDigests(v1.TemplateOf(o), v1.ServiceImage{Digest: o.Status.ImageDigest})
		}
	case *v1.CronJob:
		return withDigests(v1.TemplateOf(o), v1.ServiceImage{})
	}
	return nil
}

func withDigests(t *v1.TaskTemplate, resolved v1.ServiceImage) []string {
	refs := slices.DeleteFunc(slices.Clone(t.AllImages()), func(ref string) bool { return v1.ImageDigest(ref) == "" })
	for _, tag := range t.Tags() {
		if digest := resolved.DigestOfTag(tag); digest != "" {
			refs = append(refs, v1.ImageName(tag.Image)+"@"+digest)
		}
	}
	return refs
}

// hasTag reports whether the tag of a reference is among records. For a reference without one, any tag of its repository counts.
func hasTag(records []v1.ImageCopySpec, ref string) bool {
	name, _, _ := strings.Cut(v1.ImageName(ref), "@")
	return slices.ContainsFunc(records, func(r v1.ImageCopySpec) bool {
		return v1.ImageName(r.Name) == name || repository(r.Name) == name
	})
}

// repository is projects.Repository, which is in a higher layer.
func repository(ref string) string {
	name, _, _ := strings.Cut(v1.ImageName(ref), "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return name
}

func hasDigest(images []v1.ImageCopySpec, digest string) bool {
	return slices.ContainsFunc(images, func(i v1.ImageCopySpec) bool { return i.Digest == digest })
}
