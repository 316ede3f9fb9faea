package reconciler

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/fence"
)

// taskBuilder builds the next task of a slot, and its volumes. It has no say in whether they are created.
type taskBuilder struct {
	*target
	data       slotData
	preemptors map[slot]string // see preemptorsOf
}

// newTask returns the next task of a slot. Its name consists of service, slot and count: web-3-7.
func (b *taskBuilder) newTask(s slot, count int64) *v1.Task {
	place := strconv.Itoa(s.number)
	if s.node != "" {
		place = strings.TrimRight(s.node[:min(len(s.node), 12)], "-.")
	}
	t := meta.New[v1.Task](fmt.Sprintf("%s-%s-%d", b.svc.Metadata.Name, place, count))
	t.Metadata.Owner = meta.OwnerOf(b.svc)
	t.Metadata.Labels = map[string]string{}
	maps.Copy(t.Metadata.Labels, b.svc.Spec.Labels)
	t.Metadata.Annotate(v1.AnnotationRestartedAt, b.svc.Metadata.Annotations[v1.AnnotationRestartedAt])
	t.Metadata.Annotate(v1.AnnotationCompose, b.svc.Metadata.Annotations[v1.AnnotationCompose])
	t.Metadata.Annotate(v1.AnnotationRunsOnce, b.svc.Metadata.Annotations[v1.AnnotationRunsOnce])
	if b.svc.Metadata.Annotations[v1.AnnotationKubernetes] != "" { // without the origin, which would declare a project
		t.Metadata.Annotate(v1.AnnotationKubernetes, "true")
	}
	if b.refs.exact {
		t.Metadata.Annotate(v1.AnnotationExactSources, "true")
	}
	isTriedOnce := b.svc.Spec.Restart.Policy == v1.RestartNever || b.svc.Metadata.Annotations[v1.AnnotationRunsOnce] != ""
	if b.history.rolledBack() && isTriedOnce {
		t.Metadata.Annotate(annotationRollback, "true")
	}
	t.Spec = v1.TaskSpec{
		Service: b.svc.Metadata.Name, Slot: s.number, OnlyNode: s.node,
		TemplateHash: b.hash, TaskTemplate: *meta.CloneOf(&b.svc.Spec.TaskTemplate),
		Platforms: b.image.Platforms, Sources: b.refs.sources, RunRequest: v1.RunRequestOf(b.stored),
	}
	fence.Own(b.svc).Give(t)
	if set := b.svc.Metadata.Labels[v1.SetLabel]; set != "" {
		setLabel(t, set)
	}
	t.Metadata.Annotate(v1.AnnotationCreateHostPaths, b.svc.Metadata.Annotations[v1.AnnotationCreateHostPaths])
	t.Metadata.Annotate(v1.AnnotationDisplacedBy, b.preemptors[s])
	t.Metadata.Annotate(v1.AnnotationDependsOn, dependencyList(b.svc))
	dependencies.MarkMigration(t, b.dependencies.clients)
	if b.dependencies.oneShot {
		noteRestores(b.tx, b.svc, t)
	}
	b.shareNamespaces(t, s)
	b.pinImages(t)
	b.useImageCheck(t)
	b.mount(t, s, b.refs.perSlot)
	b.giveEarlier(t, s)
	b.mountImageVolumes(t, s)
	b.tieToHome(t, s)
	b.followUnlessListening(t)
	b.keepHostname(t)
	return t
}

// countOf returns the number at the end of a task's name.
func countOf(t *v1.Task) int64 {
	n := t.Metadata.Name
	c, _ := strconv.ParseInt(n[strings.LastIndexByte(n, '-')+1:], 10, 64)
	return c
}

// shareNamespaces ties a new task to the one whose namespaces it shares.
func (b *taskBuilder) shareNamespaces(t *v1.Task, s slot) {
	t.Metadata.Annotate(v1.AnnotationSharedNetworkNode, b.sharedNode(s))
	if len(b.sharing.owners) > 0 {
		t.Spec.NetworkTask = b.sharing.owners[0].Metadata.Name
	}
}

// followUnlessListening sends a new task to the node of its predecessor. Only that node can see whether it listens.
func (b *taskBuilder) followUnlessListening(t *v1.Task) {
	if v1.WhyStopsFirst(b.svc, t, &t.Spec.TaskTemplate) != v1.StopUnlessListening {
		return
	}
	for _, old := range b.all {
		if v1.SameSlot(old, t) && old.Status.Phase == v1.TaskRunning && !b.lost(old) {
			t.Metadata.Annotate(v1.AnnotationFollowsUnlessListening, old.Spec.Node)
		}
	}
}

// preemptorsOf returns the task to which each slot has lost its room, until the slot has a node again.
func preemptorsOf(tasks []*v1.Task) map[slot]string {
	by := map[slot]string{}
	for _, t := range tasks {
		if t.Status.DisplacedBy != "" {
			by[slotOf(t)] = t.Status.DisplacedBy
		} else if v1.IsDisplaced(t) {
			by[slotOf(t)] = t.Metadata.Annotations[v1.AnnotationDisplacedBy]
		}
	}
	return by
}

// dependencyList returns the value of v1.AnnotationDependsOn for the tasks of a service.
func dependencyList(svc *v1.Service) string {
	var names []string
	for _, on := range v1.OnServices(svc.Spec.DependsOn) {
		names = append(names, on.Service)
	}
	return strings.Join(names, ",")
}

func setLabel(t *v1.Task, set string) {
	switch {
	case set == "":
		delete(t.Metadata.Labels, v1.SetLabel)
	case t.Metadata.Labels == nil:
		t.Metadata.Labels = map[string]string{v1.SetLabel: set}
	default:
		t.Metadata.Labels[v1.SetLabel] = set
	}
}

// giveEarlier adds the earlier template to a task, with the volumes of its slot.
func (o *observed) giveEarlier(t *v1.Task, s slot) {
	if o.dependencies.oneShot { // its node must neither stop a migration, nor run an old one on newer data
		t.Spec.Tried = o.triedRun(s)
		return
	}
	if o.trial.earlier == nil {
		return
	}
	e := meta.CloneOf(o.trial.earlier)
	t.Spec.Earlier = e
	if e.Template == nil {
		return
	}
	before := &v1.Task{Spec: v1.TaskSpec{TaskTemplate: *e.Template, Sources: e.Sources}}
	o.mount(before, s, o.trial.volumes)
	*e.Template, e.Sources = before.Spec.TaskTemplate, before.Spec.Sources
}

// triedRun returns spec.tried for a new task of a one-shot service, or nil.
func (o *observed) triedRun(s slot) *v1.TriedRun {
	if o.trial.name == "" {
		return nil
	}
	for _, t := range o.all { // a user may have deleted the last one
		switch run := t.Spec.Tried; {
		case slotOf(t) != s, t.Metadata.Owner.UID != o.svc.Metadata.UID:
		case run != nil && run.Trial == o.trial.name:
			return meta.CloneOf(run)
		case t.Status.Phase == v1.TaskComplete && t.Metadata.Deleted.IsZero() && t.Spec.TemplateHash != o.history.hash:
			return &v1.TriedRun{Trial: o.trial.name, Completed: t.Spec.TemplateHash}
		}
	}
	return nil
}

// undoesTriedRun reports whether an undone trial has restored a template whose work in a slot is done.
func (sl *slots) undoesTriedRun(s slot) bool {
	if !sl.dependencies.oneShot {
		return false
	}
	isLast := func(t *v1.Task) bool { return slotOf(t) == s && t.Status.PID != 0 }
	t := sl.holder[s]
	if i := slices.IndexFunc(sl.all, isLast); t == nil && i >= 0 { // it hung, and a user has deleted it
		t = sl.all[i]
	}
	if t == nil {
		return false
	}
	run := t.Spec.Tried
	return run != nil && sl.trial.all[run.Trial] && run.Completed == sl.hash
}

// returnsToCompletedRun reports whether a rollback restores a one-shot service, such as a migration, whose work is
// done.
func (want *target) returnsToCompletedRun() bool {
	if !want.dependencies.oneShot {
		return false
	}
	if r := want.svc.Status.Rollout; r != nil && r.Phase == v1.RolledBack && want.history.rolledBack() {
		return v1.RestartedUpTo(want.svc) == 0
	}
	revision := want.history.of(want.hash) // nil if the failed revision had pruned the service
	isRestart := revision != nil && revision.Status.Image.Template == "" && revision.Spec.RestartedAt != ""
	return want.undo.restoredBySet && !isRestart
}

// revertsUnfinishedRun reports whether a template whose work is done came back while the next one ran, or after it
// was interrupted. As in a rollback, it must not run on that data. A later revert does run it: it may copy the
// files of its version.
func (want *target) revertsUnfinishedRun(p *plan, s slot) bool {
	if r := want.history.of(want.hash); !want.dependencies.oneShot || r == nil || !r.Status.Good {
		return false
	}
	conditions := want.svc.Status.Conditions
	updated := conditions.Find(v1.ConditionUpdated)
	wasUnfinished := func(t *v1.Task) bool {
		if slotOf(t) != s || t.Spec.TemplateHash == want.hash || t.Status.StartedAt.IsZero() {
			return false
		}
		endedLater := updated.Status == meta.False && t.Status.FinishedAt.After(updated.TransitionTime)
		return endedLater || p.wasInterrupted(t)
	}
	return conditions.Find(policy.ConditionInterrupted).Status == meta.True || slices.ContainsFunc(want.all, wasUnfinished)
}

// notRunAgain returns the status of a task that stands for an earlier run. It never gets a node.
func notRunAgain(now time.Time) v1.TaskStatus {
	return v1.TaskStatus{Phase: v1.TaskComplete, Reason: "Completed", FinishedAt: now,
		Message: "its revision has completed before, and a rollback does not run it again"}
}
