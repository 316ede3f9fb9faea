package reconciler

import (
	"cmp"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// resolveImage takes the digest of the image from the first task with the template, so that all others use the same.
func (d *planner) resolveImage() {
	d.image = d.svc.Status.Image
	if d.image.Template != d.hash {
		d.status.PreviousImages = prependImage(d.status.PreviousImages, d.image.Digest)
		d.image = v1.ServiceImage{Template: d.hash}
		if r := d.history.of(d.hash); r != nil {
			d.image = d.restoredImage(r)
		}
		if _, digest, ok := strings.Cut(d.svc.Spec.Image, "@"); ok {
			d.image.Digest = digest
		}
	}
	live := d.liveTasks()
	if now := movedTag(live, d.hash, d.image.Digest); now != "" {
		// What a registry has under the name of an imported image is somebody else's.
		if now = cmp.Or(d.importedDigest(d.svc.Spec.Image), now); now != d.image.Digest {
			d.image.Digest, d.image.Platforms = now, nil
		}
	}
	for _, t := range live {
		if d.outdated(t) {
			continue
		}
		if d.image.Digest == "" && t.Status.ImageDigest != "" { // even one that was given the digest has to find out the platforms
			d.image.Digest = cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest)
		}
		d.learnTags(t)
		if len(d.image.Platforms) == 0 {
			d.image.Platforms = t.Status.Platforms
		} else if t.Status.Reason == v1.ReasonPlatformMismatch { // of another container of the task
			d.image.Platforms = commonPlatforms(d.image.Platforms, t.Status.Platforms)
		}
		d.resolving = d.resolving || !d.lost(t) && !(t.Status.Phase == v1.TaskRejected && len(t.Status.Platforms) > 0)
	}
	d.status.PreviousImages = trimImages(d.status.PreviousImages, d.image.Digest)
	d.status.PreviousContainerImages = append(d.earlierContainers(), d.earlierDigests()...)
}

// movedTag returns the digest that the tag means now if a task says that the registry has deleted the one before, and no task has that: it would be
// waited for in vain. Only a task that was given the digest, or is the only one of its template, can say so: two that have resolved the tag by
// themselves differ, too.
func movedTag(live []*v1.Task, hash, digest string) (now string) {
	live = slices.DeleteFunc(slices.Clone(live), func(t *v1.Task) bool {
		return digest == "" || t.Spec.TemplateHash != hash || t.Spec.ImageDigest != "" && t.Spec.ImageDigest != digest
	})
	for _, t := range live {
		switch {
		case !t.Status.StartedAt.IsZero() || t.Status.Reason == v1.ReasonPrepared:
			return ""
		case t.Status.Reason == v1.ReasonImagePull && t.Status.ImageDigest != digest && (t.Spec.ImageDigest != "" || len(live) == 1):
			now = cmp.Or(now, t.Status.ImageDigest)
		}
	}
	return now
}

// earlierContainers returns the images of init containers and sidecars in earlier revisions that the service does not use now. It goes
// back as many revisions as for the main image.
func (w *observed) earlierContainers() (images []string) {
	wanted := &w.svc.Spec.TaskTemplate
	all := []*v1.TaskTemplate{wanted}
	for _, r := range w.history.all {
		if all = append(all, &r.Spec.Template); r.Spec.Hash == w.history.wanted {
			wanted = &r.Spec.Template // another revision may be running
		}
	}
	known := wanted.AllImages()
	for left := v1.KeptImages; left > 0 && len(all) > 0; all = all[1:] {
		more := slices.DeleteFunc(all[0].AllImages()[1:], func(i string) bool { return slices.Contains(known, i) })
		if len(more) > 0 {
			images, known = append(images, more...), append(known, more...)
			left--
		}
	}
	return images
}

// earlierDigests returns what the tags of init containers and sidecars meant in earlier revisions. A tag that has moved
// no longer keeps the image that a rollback needs.
func (d *planner) earlierDigests() (images []string) {
	isKnown := func(i string) bool { return slices.Contains(d.image.Containers, i) || slices.Contains(images, i) }
	left := v1.KeptImages
	for _, r := range d.history.all {
		if more := slices.DeleteFunc(slices.Clone(r.Status.Image.Containers), isKnown); len(more) > 0 && left > 0 {
			images = append(images, more...)
			left--
		}
	}
	return images
}

// prependImage adds the previous image in front of the earlier ones.
func prependImage(images []string, left string) []string {
	if left == "" {
		return images
	}
	rest := slices.DeleteFunc(slices.Clone(images), func(i string) bool { return i == left })
	return append([]string{left}, rest...)
}

// trimImages limits the number of earlier images. The current one does not count; while it is unknown, one more is kept, since any of
// them may be it.
func trimImages(images []string, present string) []string {
	most := v1.KeptImages
	if present == "" {
		most++
	}
	images = slices.DeleteFunc(slices.Clone(images), func(i string) bool { return i == present })
	return images[:min(len(images), most)]
}

// commonPlatforms returns the platforms that two images have in common, or those of the first if there are none.
func commonPlatforms(a, b []string) []string {
	both := slices.DeleteFunc(slices.Clone(a), func(p string) bool { return !slices.Contains(b, p) })
	if len(both) == 0 {
		return a
	}
	return both
}
