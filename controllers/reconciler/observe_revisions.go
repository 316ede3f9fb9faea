package reconciler

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/jobplan"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// history are the revisions of a service.
type history struct {
	wanted string         // the hash of the template that users want
	hash   string         // the hash of the template that tasks should have; it differs after a rollback
	all    []*v1.Revision // the newest first
	before []*v1.Revision // like all, but without what this run records
	// orphans are left from a deleted service of the same name. They may have the names that this one needs.
	orphans []*v1.Revision
	// hasNewTemplate is set in the run that records a change to a template that does not serve yet. That begins a
	// rollout even if no task is left to replace, as when the service had no replicas, or all of them move.
	hasNewTemplate bool
}

// historyOf returns the revisions of a service.
func historyOf(tx *control.Tx, svc *v1.Service) (h history) {
	for _, r := range control.Where[v1.Revision](tx, v1.ByService, svc.Metadata.Name) {
		if r.Metadata.Owner.UID == svc.Metadata.UID {
			h.all = append(h.all, r)
		} else {
			h.orphans = append(h.orphans, r)
		}
	}
	slices.SortFunc(h.all, func(a, b *v1.Revision) int { return cmp.Compare(b.Spec.Number, a.Spec.Number) })
	h.before = slices.Clone(h.all)
	return h
}

func (h *history) deleteOrphans(tx *control.Tx) {
	for _, r := range h.orphans[:min(len(h.orphans), tx.Room())] {
		tx.Delete(r)
	}
}

// of returns the revision with a template hash, or nil.
func (h *history) of(hash string) *v1.Revision {
	if i := slices.IndexFunc(h.all, func(r *v1.Revision) bool { return r.Spec.Hash == hash }); i >= 0 {
		return h.all[i]
	}
	return nil
}

// numbered returns the revision with a number, or nil.
func (h *history) numbered(number int64) *v1.Revision {
	if i := slices.IndexFunc(h.all, func(r *v1.Revision) bool { return r.Spec.Number == number }); i >= 0 {
		return h.all[i]
	}
	return nil
}

func (h *history) next() int64 {
	if len(h.all) == 0 {
		return 1
	}
	return h.all[0].Spec.Number + 1
}

// record creates a revision when the template changes. The first template of a service gets no revision until a
// second one appears, or the service is scaled to 0; then it is restored from the tasks.
func (h *history) record(tx *control.Tx, svc *v1.Service, tasks []*v1.Task, s *references) {
	if len(h.all) > 0 && h.all[0].Spec.Hash == h.wanted {
		return
	}
	var before []*v1.Task
	served := v1.RevisionStatus{}
	for _, t := range tasks {
		switch {
		case t.Metadata.Owner.UID != svc.Metadata.UID:
		case t.Spec.TemplateHash != h.wanted:
			before = append(before, t)
		case t.Status.Ready:
			served = servedBy(t)
		}
	}
	rest := len(tasks) > 0 && policy.IsTurnedOff(svc)
	if len(h.all) == 0 && len(before) == 0 && !rest {
		return
	}
	slices.SortFunc(before, func(a, b *v1.Task) int { return int(countOf(a) - countOf(b)) })
	for _, t := range before {
		alike := func(x *v1.Task) bool { return x.Status.Ready && x.Spec.TemplateHash == t.Spec.TemplateHash }
		if i := slices.IndexFunc(before, alike); i >= 0 { // a ready task shows that the revision is good
			t = before[i]
		}
		h.write(tx, revisionOf(tx, svc, t))
	}
	r, sources := meta.New[v1.Revision](v1.RevisionName(svc.Metadata.Name, h.wanted)), s.sources
	r.Spec = v1.RevisionSpec{Hash: h.wanted, Cause: h.cause(tx, svc, sources), RestartedAt: svc.Metadata.Annotations[v1.AnnotationRestartedAt],
		Sources: sources, Inputs: inputsOf(s.inputs, h.wanted), Template: *meta.CloneOf(&svc.Spec.TaskTemplate)}
	r.Status = served
	v1.RecordSettings(r, svc)
	noteNewJobs(r, svc)
	if old := h.of(h.wanted); old != nil && isRestoredBySet(tx, svc) { // nobody has asked to try it again
		r.Status.Failure = old.Status.Failure
	}
	h.write(tx, own(r, svc))
	h.hasNewTemplate = len(h.all) > 1 && !served.Good
	h.prune(tx, tasks)
}

// inputsOf returns spec.inputs for the revision with a hash.
func inputsOf(in *v1.ServiceInputs, hash string) string {
	if in == nil || in.Template != hash || in.Digest == hash {
		return ""
	}
	return in.Digest
}

func own(r *v1.Revision, svc *v1.Service) *v1.Revision {
	r.Metadata.Owner, r.Spec.Service = meta.OwnerOf(svc), svc.Metadata.Name
	return r
}

// revisionOf returns the revision of a task.
func revisionOf(tx *control.Tx, svc *v1.Service, t *v1.Task) *v1.Revision {
	r := meta.New[v1.Revision](v1.RevisionName(svc.Metadata.Name, t.Spec.TemplateHash))
	r.Spec = v1.RevisionSpec{Hash: t.Spec.TemplateHash, RestartedAt: t.Metadata.Annotations[v1.AnnotationRestartedAt], Sources: t.Spec.Sources,
		Inputs: inputsOf(svc.Status.Inputs, t.Spec.TemplateHash), Template: *meta.CloneOf(&t.Spec.TaskTemplate)}
	r.Spec.Template.Mounts = slices.DeleteFunc(r.Spec.Template.Mounts, func(m v1.Mount) bool { return isImageVolume(t, m) })
	for m := range r.Spec.Template.AllMounts() { // tasks mount the volume of their slot
		if v, ok := control.Get[v1.Volume](tx, m.Volume); ok {
			m.Volume = cmp.Or(v.Spec.SlotOf, v.Metadata.Annotations[annotationAnonymousOf], m.Volume)
		}
	}
	r.Spec.Template.Hostname = writtenHostname(tx, svc, r)
	r.Status = servedBy(t)
	r.Status.Good = r.Status.Good || servedBeforeOutage(svc)
	if policy.IsMigration(t) {
		r.Status.Good = hasCompletedRun(t)
	}
	return own(r, svc)
}

// writtenHostname returns the host name that users wrote for a revision that is copied from a task. With the one that
// keepHostname gave the task, the template would have another hash, and a rollback would replace that very task.
func writtenHostname(tx *control.Tx, svc *v1.Service, r *v1.Revision) string {
	if r.Spec.Template.Hostname == "" {
		return ""
	}
	then := meta.CloneOf(svc)
	r.Spec.Restore(then)
	refs := referencesOf(tx, then, r)
	for _, name := range []string{svc.Spec.Hostname, ""} {
		then.Spec.Hostname = name
		if refs.restoredHash(then, &history{}, r) == r.Spec.Hash {
			return name
		}
	}
	return r.Spec.Template.Hostname
}

// servedBeforeOutage reports whether a service that was never updated is down now, but was available after its start.
func servedBeforeOutage(svc *v1.Service) bool {
	c := svc.Status.Conditions.Find(v1.ConditionAvailable)
	wentDownLater := c.Status == meta.False && c.TransitionTime.Sub(svc.Metadata.Created) > time.Minute
	return svc.Status.Rollout == nil && wentDownLater
}

// servedBy returns the status of a revision according to one of its tasks.
func servedBy(t *v1.Task) v1.RevisionStatus {
	image := v1.ServiceImage{Template: t.Spec.TemplateHash, Digest: cmp.Or(t.Spec.ImageDigest, t.Status.ImageDigest), Platforms: t.Spec.Platforms}
	image.Containers, image.Healthcheck = t.Status.ContainerImages, t.Metadata.Annotations[v1.AnnotationHealthcheck]
	if len(image.Platforms) == 0 {
		image.Platforms = t.Status.Platforms
	}
	return v1.RevisionStatus{Good: t.Status.Ready && !policy.IsMigration(t), Image: image}
}

// write makes a revision the newest one.
func (h *history) write(tx *control.Tx, r *v1.Revision) {
	old := h.of(r.Spec.Hash)
	number := h.next()
	if old == nil {
		r.Spec.Number = number
		tx.Create(r)
		h.all = slices.Insert(h.all, 0, r)
		return
	}
	if r.Spec.Hash != h.wanted {
		return // it is recorded
	}
	again := old.Clone().(*v1.Revision)
	again.Spec.Number, again.Spec.Cause, again.Spec.Sources, again.Status.Failure = number, r.Spec.Cause, r.Spec.Sources, r.Status.Failure
	again.Spec.Inputs = r.Spec.Inputs
	again.Metadata.Annotate(v1.AnnotationSettings, r.Metadata.Annotations[v1.AnnotationSettings])
	control.Modify(tx, old, func(r *v1.Revision) {
		r.Metadata.Annotations, r.Spec, r.Status = again.Metadata.Annotations, again.Spec, again.Status
	})
	h.all = append([]*v1.Revision{again}, slices.DeleteFunc(h.all, func(r *v1.Revision) bool { return r == old })...)
}

// prune deletes the oldest revisions without tasks.
func (h *history) prune(tx *control.Tx, tasks []*v1.Task) {
	for i := len(h.all) - 1; i >= 0 && len(h.all) > v1.MaxRevisions; i-- {
		r := h.all[i]
		if r.Metadata.UID != 0 && !slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Spec.TemplateHash == r.Spec.Hash }) {
			tx.Delete(r)
			h.all = slices.Delete(h.all, i, i+1)
		}
	}
}

// cause returns who changed the service last, and how, according to the event about it. If the template is the same
// as before, a Secret or Config has changed.
func (h *history) cause(tx *control.Tx, svc *v1.Service, sources []v1.Source) string {
	if len(h.all) > 0 && restored(h.all[0], svc) == v1.TemplateHash(svc) {
		var changed []string
		earlier := false
		for _, s := range sources {
			if !slices.Contains(h.all[0].Spec.Sources, s) {
				changed = append(changed, strings.ToLower(s.Kind)+"/"+s.Name)
				now := jobplan.SourceOf(tx, s.Key())
				earlier = earlier || now != nil && s.Version != 0 && s.Version == v1.RestoredVersion(svc, now)
			}
		}
		names := cmp.Or(strings.Join(changed, " and "), "a Secret or Config that it uses")
		if earlier {
			return "an undo restored an earlier version of " + names
		}
		return names + " was changed"
	}
	if e, ok := control.Get[v1.Event](tx, v1.EventName(svc.Key(), v1.ReasonChanged)); ok {
		return e.Status.Message
	}
	return ""
}

// restored returns the hash that a service would have with the template of a revision, ignoring Secrets and Configs.
func restored(r *v1.Revision, svc *v1.Service) string {
	then := svc.Clone().(*v1.Service)
	r.Spec.Restore(then)
	return v1.TemplateHash(then)
}

// effective returns the service as its tasks should run it: with the template that users want or, after a rollback,
// that of an earlier revision. Everything outside of the template is always as users want it.
func (h *history) effective(svc *v1.Service) (is *v1.Service, earlier *v1.Revision) {
	r := svc.Status.Rollout
	if r == nil || r.Phase != v1.RolledBack || r.Template != h.wanted {
		return svc, nil
	}
	to := h.numbered(r.To)
	if to == nil {
		return svc, nil
	}
	out := svc.Clone().(*v1.Service)
	to.Spec.Restore(out)
	return out, to
}

// isWayBack reports whether a revision is an earlier one that has run well.
func (h *history) isWayBack(r *v1.Revision) bool {
	return r.Status.Good && r.Status.Failure == "" && r.Spec.Hash != h.wanted
}

// lastGood returns the revision that last ran well, or nil. If that differs only by versions of Secrets and Configs
// that were not kept, there is none: an older revision might not understand today's data.
func (h *history) lastGood(tx *control.Tx, svc *v1.Service) *v1.Revision {
	i := slices.IndexFunc(h.all, h.isWayBack)
	if i < 0 || restored(h.all[i], svc) == v1.TemplateHash(svc) && !restorable(tx, h.all[i]) {
		return nil
	}
	if h.whyFenceBars(tx, svc, h.all[i]) != "" {
		return nil
	}
	return h.all[i]
}

// rolledBack reports whether tasks get an earlier template than the one that users want.
func (h *history) rolledBack() bool { return h.hash != h.wanted }

// markRejected records in a revision that the set of the service was rolled back for it.
func (h *history) markRejected(tx *control.Tx, svc *v1.Service) {
	set, ok := control.Get[v1.Set](tx, svc.Metadata.Labels[v1.SetLabel])
	if !ok {
		return
	}
	failure := rollback.RolledBackFrom(&set.Status)
	if failure == nil || failure.Cause != svc.Key() || failure.Template == h.wanted {
		return
	}
	if r := h.of(failure.Template); r != nil && r.Status.Failure == "" {
		control.Modify(tx, r, func(r *v1.Revision) {
			r.Status.Good = false
			r.Status.Failure = failure.Message
		})
	}
}

// trial is what new tasks need to know about a change that may be rolled back: their nodes may be disconnected by
// then.
type trial struct {
	name    string // of the pending one
	earlier *v1.Earlier
	volumes []perSlot       // of the earlier template
	all     map[string]bool // by name; true for those that were rolled back
	undoing []string        // those of them that have not restored all their objects yet
}

// trialOf finds the pending trial that changed a service, and the earlier template of its tasks.
func trialOf(tx *control.Tx, svc *v1.Service, h *history) (found trial) {
	trials := control.List[v1.Trial](tx)
	if len(trials) == 0 {
		return found
	}
	found.all = map[string]bool{}
	for _, t := range trials {
		found.all[t.Metadata.Name] = !v1.TrialPending(t) && t.Status.Phase != v1.TrialConfirmed && t.Spec.Decision != v1.TrialKeep
		if found.all[t.Metadata.Name] && t.Status.Phase == "" {
			found.undoing = append(found.undoing, t.Metadata.Name)
		}
	}
	t, there := v1.TrialOf(trials, svc)
	if t == nil || svc.Spec.EffectiveUpdate().ForwardOnly { // which the end of a trial leaves as it is
		return found
	}
	found.name = t.Metadata.Name
	e := &v1.Earlier{Trial: t.Metadata.Name}
	if there {
		i := slices.IndexFunc(h.all, h.isWayBack)
		if i < 0 {
			return found // there is nothing to roll back to
		}
		r := h.all[i]
		if !maps.Equal(r.Spec.Template.Volumes(), svc.Spec.Volumes()) {
			return found // others may write these volumes by now, which a disconnected node cannot know
		}
		if bounds.Of(tx, svc).LackingFor(&r.Spec.Template) != "" {
			return found
		}
		e.Template, e.ImageDigest, e.Sources = pinnedTemplate(r), r.Status.Image.Digest, r.Spec.Sources
		was := svc.Clone().(*v1.Service)
		r.Spec.Restore(was)
		found.volumes = referencesOf(tx, was, nil).perSlot
	}
	found.earlier = e
	return found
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

// failTried marks the revisions of trials that were taken back. They have run, but no rollback may return to them:
// they may have cut off whoever should have confirmed them.
func (d *desired) failTried(tx *control.Tx, tasks []*v1.Task) {
	for _, t := range tasks {
		if r := d.history.of(t.Spec.TemplateHash); r != nil && r.Spec.Hash != d.history.wanted && d.trial.rolledBack(t) {
			control.Modify(tx, r, func(r *v1.Revision) { r.Status.Good, r.Status.Failure = false, "it was not confirmed" })
		}
		if d.trial.isUndoing(t) { // the end of a trial triggers no run
			tx.RequeueAfter(time.Second)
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

// isUndoing reports whether the trial of a task is yet to restore its service. A successor would have the template that
// was just rejected.
func (t *trial) isUndoing(x *v1.Task) bool {
	return x.Spec.Earlier != nil && slices.Contains(t.undoing, x.Spec.Earlier.Trial)
}
