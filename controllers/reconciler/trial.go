package reconciler

import (
	"maps"
	"slices"
	"strings"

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

// annotationCompleted is TRIAL/HASH on a task that a trial runs in a slot in which that template had completed.
const annotationCompleted = "warren.io/completed-before"

// completedBefore returns that annotation for a new task of a one-shot service, or "".
func (w *observed) completedBefore(s slot) string {
	if !w.job || w.trial.name == "" {
		return ""
	}
	prefix := w.trial.name + "/"
	for _, t := range w.liveTasks() {
		switch note := t.Metadata.Annotations[annotationCompleted]; {
		case slotOf(t) != s:
		case strings.HasPrefix(note, prefix):
			return note
		case t.Status.Phase == v1.TaskComplete && t.Spec.TemplateHash != w.history.hash:
			return prefix + t.Spec.TemplateHash
		}
	}
	return ""
}

// undoesTriedRun reports whether an undone trial has restored a template whose work in a slot is done.
func (d *planner) undoesTriedRun(s slot) bool {
	t := d.tasks[s]
	if !d.job || t == nil {
		return false
	}
	name, hash, _ := strings.Cut(t.Metadata.Annotations[annotationCompleted], "/")
	return d.trial.all[name] && hash == d.hash
}

// giveEarlier adds the earlier template to a task, with the volumes of its slot.
func (w *observed) giveEarlier(t *v1.Task, s slot) {
	if note := w.completedBefore(s); note != "" { // an old migration must not run on newer data
		t.Metadata.Annotate(annotationCompleted, note)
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
