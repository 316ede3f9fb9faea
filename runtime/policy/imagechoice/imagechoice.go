// Package imagechoice decides which content a service gets for its tags when its template changes, and says why. The
// reconciler acts on that, and diff and apply announce it. The first of these that knows a digest wins:
//
//  1. The template names a digest.
//  2. A rollback or an undo gets what its revision ran.
//  3. A change of only Secrets or Configs keeps what runs.
//  4. A return from a version that fails, or is not complete, gets what ran before that version.
//  5. A return to an earlier template keeps what runs under the tags that it leaves alone.
//  6. An image that was pushed or imported.
//  7. With the pull policy IfNotPresent or Never, an image that was pulled, or else what the service ran last.
//
// Otherwise the node of the first task asks the registry. Change.Inherited has the rules up to 5, which apply at the
// moment of the change. History.Lookup has the others, which apply to each task until one has reported a digest.
package imagechoice

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
)

// Choice is the content for a tag. The zero value leaves that to the registry.
type Choice struct {
	Digest    string
	Platforms []string // of the main container's image, if known
	Cause     Cause
}

// Change is the step of a service to another template. The service has the new template, and the status of the one
// that runs. The revisions are in their order before the change.
type Change struct {
	History
	// Running is the template that the status is about, or nil if that is not known.
	Running *v1.RevisionSpec
	// Hash is that of the new template with its Secrets and Configs, or "" if that is not known.
	Hash string
	// RollsBackTo is the revision to which the service is rolled back, or nil.
	RollsBackTo *v1.Revision
	// IsTakenBack is set if the service's manifest set or a trial is going back.
	IsTakenBack bool
}

// Choose returns the content for one of the images that ImagesOf returns for the new template.
func (c *Change) Choose(image v1.Tag) Choice {
	if choice := c.Inherited(image); choice.Digest != "" {
		return choice
	}
	return c.Lookup(image)
}

// Inherited returns the content that follows from the change itself, without a look at what the tag means now.
func (c *Change) Inherited(image v1.Tag) Choice {
	if digest := v1.ImageDigest(image.Image); digest != "" {
		return Choice{Digest: digest, Cause: Named}
	}
	if restored := ranIn(c.WayBack(), image); restored.Digest != "" {
		restored.Cause = Restored
		return restored
	}
	if c.changesOnlySources() || c.mayKeep(image) {
		return c.running(image)
	}
	return Choice{}
}

// Before returns what a tag has meant for the service until the change, or "".
func (c *Change) Before(image v1.Tag) string {
	return cmp.Or(c.running(image).Digest, c.Previous(image, c.Hash))
}

// WayBack returns the revision whose content a rollback or an undo restores, or nil for any other change.
func (c *Change) WayBack() *v1.Revision {
	rollout := cmp.Or(c.Service.Status.Rollout, &v1.Rollout{})
	annotations, earlier := c.Service.Metadata.Annotations, c.earlier()
	switch {
	case c.RollsBackTo != nil:
		return c.RollsBackTo
	case annotations[v1.AnnotationUndone] == rollout.Name():
		if to := c.revision(annotations[v1.AnnotationUndoneTo]); to != nil && c.has(&to.Spec) {
			return to
		}
		return earlier
	case earlier == nil, c.changesOnlySources():
		return nil
	case c.IsTakenBack, c.Running == nil:
		return earlier
	case rollout.Retry != nil && rollout.Template == c.Hash: // the rollback is given up
		return earlier
	case c.Running.RestartedAt != earlier.Spec.RestartedAt: // only an undo restores that
		return earlier
	case c.runningFails() || c.cancelsUpdate():
		return c.lastGood()
	}
	return nil
}

// changesOnlySources reports whether the spec is the one that runs, or the one that was rolled back.
func (c *Change) changesOnlySources() bool {
	if r := c.Service.Status.Rollout; r != nil && r.Phase == v1.RolledBack {
		if rejected := c.revision(r.Template); rejected != nil && c.has(&rejected.Spec) {
			return true
		}
	}
	return c.Running != nil && c.has(c.Running)
}

// mayKeep reports whether a template that has served before leaves a tag alone, and nothing asks for other content.
func (c *Change) mayKeep(image v1.Tag) bool {
	earlier := c.earlier()
	if earlier == nil || earlier.Status.Image.Template == "" || c.Running == nil {
		return false
	}
	isLeftAlone := slices.Contains(c.Running.Template.Tags(), image)
	known := cmp.Or(c.Imported(image), c.Pulled(image))
	hasNoNews := known == "" || known == c.running(image).Digest
	return isLeftAlone && hasNoNews && v1.PullPolicyOf(&c.Service.Metadata, image.Container) != v1.PullAlways
}

func (c *Change) running(image v1.Tag) Choice {
	if c.Running == nil {
		return Choice{}
	}
	return contentOf(&c.Running.Template, c.Service.Status.Image, image)
}

func (c *Change) runningFails() bool {
	if r := c.revision(c.Running.Hash); r != nil && r.Status.Failure != "" {
		return true
	}
	if r := c.Service.Status.Rollout; r != nil && r.Failed && r.Template == c.Running.Hash {
		return true
	}
	return slices.ContainsFunc(c.Tasks, func(t *v1.Task) bool {
		fails := t.Status.Failures > 0 || t.Status.Reason == v1.ReasonNotReady || t.Status.Phase == v1.TaskFailed
		return t.Spec.TemplateHash == c.Running.Hash && fails
	})
}

// cancelsUpdate reports whether the running revision has not become good yet. To take out a digest that a controller
// has just put in cancels nothing: whoever applies the file may not know of it.
func (c *Change) cancelsUpdate() bool {
	r := c.revision(c.Running.Hash)
	unpins := len(c.Service.Spec.Tags()) > len(c.Running.Template.Tags()) &&
		len(ImagesOf(&c.Service.Spec.TaskTemplate)) == len(ImagesOf(&c.Running.Template))
	return r != nil && !r.Status.Good && !unpins
}

func (c *Change) lastGood() *v1.Revision {
	for _, r := range c.Revisions {
		if r.Status.Good && r.Status.Failure == "" && r.Spec.Hash != c.Running.Hash {
			return r
		}
	}
	return nil
}

// earlier returns a revision with the new template, or nil. It may have had other Secrets and Configs.
func (c *Change) earlier() *v1.Revision {
	if r := c.revision(c.Hash); r != nil {
		return r
	}
	for _, r := range c.Revisions {
		if r.Status.Image.Digest != "" && r.Spec.Hash != c.Service.Status.Image.Template && c.has(&r.Spec) {
			return r
		}
	}
	return nil
}

// has reports whether the service has the template of a revision, whatever its Secrets and Configs contain.
func (c *Change) has(r *v1.RevisionSpec) bool {
	then, now := meta.CloneOf(c.Service), &c.Service.Spec
	r.Restore(then)
	projects.Complete(then, then) // as an undo does
	// A first revision is copied from a task, which may have got its host name from the reconciler.
	if now.Hostname == "" && now.HostNetwork || strings.Contains(now.Hostname, "{{") {
		then.Spec.Hostname = now.Hostname
	}
	return v1.TemplateHash(then) == v1.TemplateHash(c.Service)
}

// SupersededPulls returns status.image.supersededPulls for the new template.
func (c *Change) SupersededPulls() (revisions []int64) {
	for _, image := range ImagesOf(&c.Service.Spec.TaskTemplate) {
		record := c.record(image)
		pin := v1.ImageDigest(image.Image)
		isNewPin := pin != "" && (c.Running == nil || !slices.Contains(ImagesOf(&c.Running.Template), image))
		if record.Spec.Pulled && (c.isSuperseded(record) || isNewPin && pin != record.Spec.Digest) {
			revisions = append(revisions, record.Metadata.Revision)
		}
	}
	return revisions
}
