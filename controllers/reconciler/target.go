package reconciler

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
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
	change := want.imageChange()
	if change != nil {
		*image = want.firstImage(change)
	}
	if now := movedTag(o.live, want.hash, image.Digest); now != "" {
		// What a registry has under the name of an imported image is somebody else's.
		now = cmp.Or(o.imageHistory(*image).Imported(v1.Tag{Image: o.svc.Spec.Image}), now)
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
	want.reportContent(p, change)
	return want
}

// outdated reports whether an update has to replace a task.
func (want *target) outdated(t *v1.Task) bool {
	isTakenBack := want.trial.rolledBack(t) && !want.trial.isUndoing(t)
	differs := t.Spec.TemplateHash != want.hash || want.hasOtherImage(t) || want.predatesReturn(t) || isTakenBack
	differs = differs || want.hasFormerShare(t)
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
