// Package images keeps the ImageCopy of a tag up to date. Its digest is used for the tag when no registry is asked or none answers,
// so a stale ImageCopy would take a service back to older content.
package images

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Controller works on one ImageCopy at a time.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "images", Kind: "ImageCopy", Runs: control.OnLeader,
		Reads:  []control.Input{{Kind: "ImageCopy"}, control.On(taskStarted)},
		Writes: []string{"ImageCopy.spec.digest"},
	}
}

// taskStarted returns all records when a task starts that has resolved a tag, which few do.
func taskStarted(old, new *v1.Task) []string {
	hadStarted := old != nil && !old.Status.StartedAt.IsZero()
	if new == nil || hadStarted || len(resolved(new)) == 0 {
		return nil
	}
	return control.All
}

// resolved returns the tags that a task has asked a registry for. Before the task has started, nobody may have their content.
func resolved(t *v1.Task) (all v1.PinnedImages) {
	if t.Status.StartedAt.IsZero() || t.Status.ImageFallback != "" {
		return nil
	}
	for _, tag := range t.Spec.Tags() {
		if v1.GivenDigest(t, tag) == "" && !v1.PullPolicyOf(&t.Metadata, tag.Container).PrefersCache() {
			all = all.With(tag.Image, v1.TaskDigest(t, tag))
		}
	}
	return all
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	record, ok := control.Get[v1.ImageCopy](tx, name)
	if !ok || record.Spec.Imported { // no registry decides what that name means
		return control.Result{}, nil
	}
	// A UID is the revision at which an object was created, so no clocks are compared.
	newest, digest := record.Metadata.Revision, record.Spec.Digest
	for _, t := range control.List[v1.Task](tx) {
		if t.Metadata.UID <= newest {
			continue
		}
		if d := resolved(t).Digest(record.Spec.Name); d != "" {
			newest, digest = t.Metadata.UID, d
		}
	}
	if digest != record.Spec.Digest {
		tx.Reason(record, nil, "the registry now has different content for %s", record.Spec.Name)
		control.Modify(tx, record, func(i *v1.ImageCopy) { i.Spec.Digest = digest })
	}
	return control.Result{}, nil
}
