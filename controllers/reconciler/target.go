package reconciler

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// target adds to the facts what a task has to run to be up to date. No later stage changes it.
type target struct {
	*observed
	hash  string          // of the template
	image v1.ServiceImage // its digest is "" until a task has resolved the tag
}

// resolveTarget takes the digest of the image from the first task with the template, so that all others use the same.
func resolveTarget(p *plan, o *observed) *target {
	want := &target{observed: o, hash: o.templateHash(), image: o.svc.Status.Image}
	image := &want.image
	if image.Template != want.hash { // the template has changed
		*image = v1.ServiceImage{Template: want.hash}
		if r := o.history.of(want.hash); r != nil {
			*image = want.restoredImage(r)
		}
		if _, digest, ok := strings.Cut(o.svc.Spec.Image, "@"); ok {
			image.Digest = digest
		}
	}
	if now := movedTag(o.live, want.hash, image.Digest); now != "" {
		// What a registry has under the name of an imported image is somebody else's.
		now = cmp.Or(o.importedDigest(o.svc.Spec.Image), now)
		if now != image.Digest {
			image.Digest, image.Platforms = now, nil
		}
	}
	for _, t := range o.live {
		if !want.outdated(t) {
			learnImage(image, t)
			learnTags(p, image, t)
		}
	}
	return want
}

// outdated reports whether an update has to replace a task.
func (want *target) outdated(t *v1.Task) bool {
	isTakenBack := want.trial.rolledBack(t) && !want.trial.isUndoing(t)
	differs := t.Spec.TemplateHash != want.hash || want.hasOtherImage(t) || isTakenBack
	return differs || want.predatesRestart(t) || want.predatesDependency(t) || want.failedInRollback(t)
}

// templateHash returns the hash for new tasks. While something is missing it is the last one, so that existing
// tasks stay.
func (o *observed) templateHash() string {
	if o.refs.missing != "" {
		return o.svc.Status.Image.Template
	}
	if o.history.hash != "" {
		return o.history.hash
	}
	return v1.TemplateHash(o.svc, o.refs.digests...)
}

// hasOtherImage reports whether a task has another digest than its service. This happens if the first task was on a
// node that fell silent, and the tag moved before a second task resolved it, or if the registry has deleted the
// image before any task got it.
func (want *target) hasOtherImage(t *v1.Task) bool {
	digest := cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest)
	return digest != "" && want.image.Digest != "" && digest != want.image.Digest
}

// predatesRestart reports whether a user has restarted a rolled-back service since a task was created.
func (o *observed) predatesRestart(t *v1.Task) bool {
	upTo := v1.RestartedUpTo(o.svc)
	return upTo > 0 && countOf(t) <= upTo
}

// predatesDependency reports whether a task is older than the last update of a dependency with restart.
func (o *observed) predatesDependency(t *v1.Task) bool {
	upTo := restartUpTo(o.dependencies.status)
	return upTo > 0 && countOf(t) <= upTo
}

// annotationRollback marks a task that a rollback has created, and that is never restarted.
const annotationRollback = "warren.io/made-by-rollback"

// failedInRollback reports whether a task has failed that a rollback had created, and its template is wanted again.
// It gets another try, since it has run against dependencies that were not taken back yet.
func (o *observed) failedInRollback(t *v1.Task) bool {
	return t.Status.Phase == v1.TaskFailed && t.Metadata.Annotations[annotationRollback] != "" && !o.history.rolledBack()
}

// learnImage takes the digest and the platforms from a task with the current template.
func learnImage(image *v1.ServiceImage, t *v1.Task) {
	if image.Digest == "" && t.Status.ImageDigest != "" { // even one that was given it has to find out the platforms
		image.Digest = cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest)
	}
	if len(image.Platforms) == 0 {
		image.Platforms = t.Status.Platforms
	} else if t.Status.Reason == v1.ReasonPlatformMismatch { // of another container of the task
		image.Platforms = commonPlatforms(image.Platforms, t.Status.Platforms)
	}
}

// learnTags takes from a task with the current template whether it had to do without a registry, and the digests of
// its other containers. Those count once the task has started: then a node has their content, whatever the registry
// deletes.
func learnTags(p *plan, image *v1.ServiceImage, t *v1.Task) {
	if why := t.Status.ImageFallback; why != "" && image.Fallback == "" {
		image.Fallback = why
		p.warn(v1.ReasonImageFallback, "%s", why)
	}
	if t.Status.StartedAt.IsZero() || len(t.Spec.InitContainers)+len(t.Spec.Sidecars) == 0 {
		return
	}
	for _, tag := range t.Spec.Tags() {
		if tag.Container != "" {
			image.Containers = image.Containers.With(tag.Image, v1.TaskDigest(t, tag))
		}
	}
}

// commonPlatforms returns the platforms that two images have in common, or those of the first if there are none.
func commonPlatforms(a, b []string) []string {
	both := slices.DeleteFunc(slices.Clone(a), func(p string) bool { return !slices.Contains(b, p) })
	if len(both) == 0 {
		return a
	}
	return both
}

// movedTag returns the digest that the tag means now if a task says that the registry has deleted the one before,
// and no task has that: it would be waited for in vain. Only a task that was given the digest, or is the only one
// of its template, can say so: two that have resolved the tag by themselves differ, too.
func movedTag(live []*v1.Task, hash, digest string) (now string) {
	live = slices.DeleteFunc(slices.Clone(live), func(t *v1.Task) bool {
		return digest == "" || t.Spec.TemplateHash != hash || t.Spec.ImageDigest != "" && t.Spec.ImageDigest != digest
	})
	for _, t := range live {
		canTell := t.Spec.ImageDigest != "" || len(live) == 1
		switch {
		case !t.Status.StartedAt.IsZero() || t.Status.Reason == v1.ReasonPrepared:
			return ""
		case t.Status.Reason == v1.ReasonImagePull && t.Status.ImageDigest != digest && canTell:
			now = cmp.Or(now, t.Status.ImageDigest)
		}
	}
	return now
}

// restoredImage returns the images for a template that the service has had before. A way back gets those that ran.
// Any other change is like an earlier one only by chance, so the tags that it leaves alone keep what they mean now.
func (want *target) restoredImage(to *v1.Revision) v1.ServiceImage {
	then, now := to.Status.Image, want.svc.Status.Image
	image := v1.ServiceImage{Template: want.hash, Digest: then.Digest, Platforms: then.Platforms, Containers: then.Containers}
	from := want.history.of(now.Template)
	if from == nil || then.Digest == "" || want.goesBack(from, to) {
		return image
	}
	if v1.ImageName(from.Spec.Template.Image) == v1.ImageName(to.Spec.Template.Image) {
		image.Digest, image.Platforms = now.Digest, now.Platforms
	}
	image.Containers = nil
	for _, tag := range to.Spec.Template.Tags() {
		image.Containers = image.Containers.
			With(tag.Image, now.Containers.Digest(tag.Image)).
			With(tag.Image, then.Containers.Digest(tag.Image))
	}
	return image
}

// goesBack reports whether a change of the template takes back a revision: on request, or because that does not run
// well.
func (o *observed) goesBack(from, to *v1.Revision) bool {
	r := o.svc.Status.Rollout
	switch {
	case o.history.rolledBack(), o.undo.setGoesBack:
		return true
	case r != nil && o.svc.Metadata.Annotations[v1.AnnotationUndone] == r.Name():
		return true
	case from.Spec.RestartedAt != to.Spec.RestartedAt: // only an undo restores that, also by an older client
		return true
	case !from.Status.Good, from.Status.Failure != "":
		return true
	}
	return slices.ContainsFunc(o.live, func(t *v1.Task) bool {
		fails := t.Status.Failures > 0 || t.Status.Reason == v1.ReasonNotReady || t.Status.Phase == v1.TaskFailed
		return t.Spec.TemplateHash == from.Spec.Hash && (fails || o.trial.rolledBack(t))
	})
}

// recordOf returns the ImageCopy of a tag, which is empty if there is none.
func (o *observed) recordOf(image string) v1.ImageCopySpec {
	if i, ok := control.Get[v1.ImageCopy](o.tx, v1.ImageCopyKey(v1.FullImageName(image)).Name); ok {
		return i.Spec
	}
	return v1.ImageCopySpec{}
}

// importedDigest returns the digest of the image that was pushed to the cluster or imported under a name, or "".
func (o *observed) importedDigest(image string) string {
	record := o.recordOf(image)
	if !record.Imported {
		return ""
	}
	// A set has tried this content under the tag, and has gone back to the bare tag.
	rejects := func(r *v1.Revision) bool {
		failed := !r.Status.Good || r.Status.Failure != ""
		return failed && slices.Contains(r.Spec.Template.AllImages(), image+"@"+record.Digest)
	}
	if slices.ContainsFunc(o.history.all, rejects) {
		return cmp.Or(o.lastDigest(image), record.Digest)
	}
	return record.Digest
}

// lastDigest returns what a tag meant last: what somebody has pulled, or else what the service has run. It is "" if
// neither is known.
func (o *observed) lastDigest(image string) string {
	if r := o.recordOf(image); r.Pulled {
		return r.Digest
	}
	same := func(tag v1.Tag) bool { return v1.ImageName(tag.Image) == v1.ImageName(image) }
	digest, newest := "", int64(-1)
	for _, t := range o.live {
		if t.Status.StartedAt.IsZero() || countOf(t) < newest {
			continue
		}
		if tags := t.Spec.Tags(); slices.ContainsFunc(tags, same) {
			digest, newest = v1.TaskDigest(t, tags[slices.IndexFunc(tags, same)]), countOf(t)
		}
	}
	for _, r := range o.history.all {
		if tags := r.Spec.Template.Tags(); digest == "" && r.Status.Good && slices.ContainsFunc(tags, same) {
			digest = r.Status.Image.DigestOfTag(tags[slices.IndexFunc(tags, same)])
		}
	}
	return digest
}
