package reconciler

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/imagechoice"
)

// imageHistory returns what the cluster knows about the tags of the service, if that had some image in its status.
func (o *observed) imageHistory(image v1.ServiceImage) *imagechoice.History {
	svc := *o.svc
	svc.Status.Image = image
	return &imagechoice.History{Service: &svc, Revisions: o.history.all, Tasks: o.live, Record: func(name string) *v1.ImageCopy {
		record, _ := control.Get[v1.ImageCopy](o.tx, v1.ImageCopyKey(name).Name)
		return record
	}}
}

// imageChange returns the step from the template in the status to the target, or nil if there is none.
func (want *target) imageChange() *imagechoice.Change {
	status := &want.svc.Status
	if status.Image.Template == want.hash {
		return nil
	}
	c := &imagechoice.Change{History: *want.imageHistory(status.Image), Hash: want.hash}
	c.Revisions = want.history.before
	c.IsTakenBack = want.undo.setGoesBack || slices.ContainsFunc(want.live, func(t *v1.Task) bool {
		return t.Spec.TemplateHash == status.Image.Template && want.trial.rolledBack(t)
	})
	if r := want.history.of(status.Image.Template); r != nil {
		c.Running = &r.Spec
	}
	if want.history.rolledBack() && status.Rollout != nil {
		c.RollsBackTo = want.history.numbered(status.Rollout.To)
	}
	return c
}

// firstImage returns status.image for a new template. The digests that it lacks come from the first task.
func (want *target) firstImage(c *imagechoice.Change) v1.ServiceImage {
	image := v1.ServiceImage{Template: want.hash, SupersededPulls: c.SupersededPulls()}
	image.Healthcheck = want.svc.Metadata.Annotations[v1.AnnotationHealthcheck]
	// A revision that has never served, such as one that is tried again, has no record of its check.
	if back := c.WayBack(); back != nil && back.Status.Image.Template != "" {
		image.Healthcheck = back.Status.Image.Healthcheck
	}
	for _, x := range imagechoice.ImagesOf(&want.svc.Spec.TaskTemplate) {
		image.Before = image.Before.With(imagechoice.TagOf(x), c.Before(x))
		if choice := c.Inherited(x); x.Container == "" {
			image.Digest, image.Platforms = choice.Digest, choice.Platforms
		} else {
			image.Containers = image.Containers.With(x.Image, choice.Digest)
		}
	}
	return image
}

// predatesReturn reports whether a task is left from an earlier time with the same template, whose tag is now resolved
// again. It must not answer for the registry.
func (want *target) predatesReturn(t *v1.Task) bool {
	if want.image.Digest != "" {
		return false
	}
	r := want.history.of(want.hash)
	isReturning := want.svc.Status.Image.Template != want.hash
	return r != nil && r.Status.Image.Digest != "" && (isReturning || t.Metadata.UID < r.Metadata.Revision)
}

// reportContent says which tags get other content than before, as soon as that is known. change may be nil.
func (want *target) reportContent(p *plan, change *imagechoice.Change) {
	image, was := &want.image, want.svc.Status.Image
	if change == nil && image.Digest == was.Digest && slices.Equal(image.Containers, was.Containers) {
		return
	}
	history := want.imageHistory(*image)
	var news []string
	var before v1.PinnedImages
	for _, x := range imagechoice.ImagesOf(&want.svc.Spec.TaskTemplate) {
		pin := v1.ImageDigest(x.Image)
		choice, previous := imagechoice.Choice{Digest: cmp.Or(pin, image.DigestOfTag(x))}, image.Before.Digest(imagechoice.TagOf(x))
		isNew := choice.Digest != cmp.Or(pin, was.DigestOfTag(x))
		if change != nil {
			isNew, previous, choice.Cause = true, change.Before(x), change.Inherited(x).Cause
		} else if isNew {
			previous = history.Previous(x, want.hash)
		}
		if choice.Digest != previous {
			before = before.With(imagechoice.TagOf(x), previous)
		}
		if !isNew || choice.Digest == "" || choice.Digest == previous {
			continue
		}
		if choice.Cause == "" {
			choice.Cause = history.CauseOf(x, choice.Digest, image.Fallback != "")
		}
		if text := choice.Describe(x, previous); text != "" && !slices.Contains(news, text) {
			news = append(news, text)
		}
	}
	image.Before = before
	if len(news) > 0 {
		p.newContent = news
		p.event(v1.ReasonImageChanged, "%s", strings.Join(news, "; "))
	}
}

// noteContent adds the changes of content to the cause of the revision that brings them.
func (d *decision) noteContent(tx *control.Tx, all *history) {
	r := all.of(all.hash)
	if r == nil || all.rolledBack() || len(d.plan.newContent) == 0 {
		return
	}
	control.Modify(tx, r, func(r *v1.Revision) {
		for _, text := range d.plan.newContent {
			if !strings.Contains(r.Spec.Cause, text) { // it may be tried again
				r.Spec.Cause = strings.TrimPrefix(r.Spec.Cause+"; "+text, "; ")
			}
		}
	})
}

// pinImages tells a new task what the cluster knows about its tags. Its node asks the registry for those that remain.
func (b *taskBuilder) pinImages(t *v1.Task) {
	var containers, last v1.PinnedImages
	history := b.imageHistory(b.image)
	t.Spec.ImageDigest = v1.ImageDigest(t.Spec.Image)
	for _, tag := range t.Spec.Tags() {
		digest := b.image.DigestOfTag(tag)
		if digest == "" {
			digest = history.Lookup(tag).Digest
		}
		if digest == "" {
			last = last.With(tag.Image, history.Cached(tag))
		}
		if tag.Container == "" {
			t.Spec.ImageDigest = digest
		} else {
			containers = containers.With(tag.Image, digest)
		}
	}
	for key, policy := range b.svc.Metadata.Annotations {
		if strings.HasPrefix(key, v1.AnnotationPullPolicy) {
			t.Metadata.Annotate(key, policy)
		}
	}
	t.Metadata.Annotate(v1.AnnotationContainerImages, containers.String())
	t.Metadata.Annotate(v1.AnnotationLastImages, last.String())
}

// useImageCheck gives a new task the HEALTHCHECK of its image, or the timing of its own check. A one-shot service may
// share the image of a server, and only its end counts.
func (b *taskBuilder) useImageCheck(t *v1.Task) {
	isMeant := t.Spec.Readiness == nil || b.image.Healthcheck == composename.NoStartPeriod
	if isMeant && !b.dependencies.oneShot {
		t.Metadata.Annotate(v1.AnnotationHealthcheck, b.image.Healthcheck)
	}
}
