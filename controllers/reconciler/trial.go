package reconciler

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// trial is what new tasks need to know about a change that may be rolled back: their nodes may be disconnected by then.
type trial struct {
	name    string // of the pending one
	earlier *v1.Earlier
	volumes []perSlot       // of the earlier template
	all     map[string]bool // by name; true for those that were rolled back
}

// checkTrial finds the pending trial that changed a service, and the earlier template of its tasks.
func (s *dependencies) checkTrial(tx *control.Tx, svc *v1.Service) {
	trials := control.List[v1.Trial](tx)
	if len(trials) == 0 {
		return
	}
	s.trial.all = map[string]bool{}
	for _, t := range trials {
		s.trial.all[t.Metadata.Name] = !v1.TrialPending(t) && t.Status.Phase != v1.TrialConfirmed && t.Spec.Decision != v1.TrialKeep
	}
	t, there := v1.TrialOf(trials, svc)
	if t == nil {
		return
	}
	s.trial.name = t.Metadata.Name
	e := &v1.Earlier{Trial: t.Metadata.Name}
	if there {
		served := func(r *v1.Revision) bool {
			return r.Status.Good && r.Status.Failure == "" && r.Spec.Hash != s.history.wanted
		}
		i := slices.IndexFunc(s.history.all, served)
		if i < 0 {
			return // there is nothing to roll back to
		}
		r := s.history.all[i]
		if !maps.Equal(r.Spec.Template.Volumes(), svc.Spec.Volumes()) {
			return // others may write these volumes by now, which a disconnected node cannot know
		}
		e.Template, e.ImageDigest, e.Sources = pinnedTemplate(r), r.Status.Image.Digest, r.Spec.Sources
		was := svc.Clone().(*v1.Service)
		r.Spec.Restore(was)
		s.trial.volumes = dependenciesOf(tx, was, nil).perSlot
	}
	s.trial.earlier = e
}

// pinnedTemplate returns the template of a revision with the digests that its init containers and sidecars have run.
// A trial may move their tags on the node.
func pinnedTemplate(r *v1.Revision) *v1.TaskTemplate {
	t := meta.CloneOf(&r.Spec.Template)
	for _, containers := range [][]v1.Container{t.InitContainers, t.Sidecars} {
		for i, c := range containers {
			if digest := r.Status.Image.Containers.Digest(c.Image); digest != "" {
				containers[i].Image += "@" + digest
			}
		}
	}
	return t
}

// failTried marks the revisions of trials that were taken back. They have run, but no rollback may return to them: they may have cut off
// whoever should have confirmed them.
func (s *dependencies) failTried(tx *control.Tx, tasks []*v1.Task) {
	for _, t := range tasks {
		if r := s.history.of(t.Spec.TemplateHash); r != nil && r.Spec.Hash != s.history.wanted && s.trial.rolledBack(t) {
			control.Modify(tx, r, func(r *v1.Revision) { r.Status.Good, r.Status.Failure = false, "it was not confirmed" })
		}
	}
}

// rolledBack reports whether a task may run its earlier template, since its trial was rolled back or is unknown.
func (t *trial) rolledBack(x *v1.Task) bool {
	if x.Spec.Earlier == nil {
		return false
	}
	back, known := t.all[x.Spec.Earlier.Trial]
	return back || !known && x.Status.Reason == v1.ReasonTakenBack
}

// isReplacedByNothing reports whether a task is on trial, and has no template to return to.
func isReplacedByNothing(t *v1.Task) bool {
	return t.Spec.Earlier != nil && t.Spec.Earlier.Template == nil
}

// triesAfterCompletedRun reports whether a trial has changed a one-shot service whose work in a slot was done.
func (w *observed) triesAfterCompletedRun(s slot) bool {
	return w.job && w.trial.name != "" && slices.ContainsFunc(w.liveTasks(), func(t *v1.Task) bool {
		isTried := isReplacedByNothing(t) && t.Spec.Earlier.Trial == w.trial.name
		hadCompleted := t.Status.Phase == v1.TaskComplete && t.Spec.TemplateHash != w.history.hash
		return slotOf(t) == s && (isTried || hadCompleted)
	})
}

// undoesTriedRun reports whether an undone trial has restored the template of such a service.
func (d *planner) undoesTriedRun(s slot) bool {
	t, r := d.tasks[s], d.history.of(d.hash)
	if !d.job || t == nil || r == nil || !isReplacedByNothing(t) || !d.trial.rolledBack(t) {
		return false
	}
	predatesTask := r.Metadata.UID != 0 && r.Metadata.UID <= t.Metadata.UID // unlike a template applied since
	return predatesTask && t.Spec.TemplateHash != d.hash
}

// giveEarlier adds the earlier template to a task, with the volumes of its slot.
func (w *observed) giveEarlier(t *v1.Task, s slot) {
	if w.triesAfterCompletedRun(s) { // an old migration must not run on newer data
		t.Spec.Earlier = &v1.Earlier{Trial: w.trial.name}
		return
	}
	if w.trial.earlier == nil {
		return
	}
	e := meta.CloneOf(w.trial.earlier)
	t.Spec.Earlier = e
	if e.Template == nil {
		return
	}
	before := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: *e.Template, Sources: e.Sources}}
	w.mount(before, s, w.trial.volumes)
	*e.Template, e.Sources = before.Spec.TaskTemplate, before.Spec.Sources
}
