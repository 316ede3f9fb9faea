package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// statusOf returns the status of a service as it is once the plan is committed.
func statusOf(p *plan, rs *replicas, result progress) v1.ServiceStatus {
	st := rs.svc.Status
	st.ObservedGeneration = rs.svc.Metadata.Generation
	st.Desired, st.Count = len(rs.wanted), rs.count
	st.Nodes, st.ImageVolumes = rs.builder.data.homes, rs.builder.data.imageVolumes
	st.Image, st.PreviousImages = rs.image, rs.previousImages()
	st.PreviousContainerImages = append(rs.earlierContainers(), rs.earlierDigests()...)
	st.Rollout = result.rollout
	st.Dependencies = rs.dependenciesWith(result.wait)
	st.Inputs = rs.refs.inputs

	n := rs.slots.countTasks(p)
	st.Tasks, st.Updated, st.Ready, st.Unready, st.Completed = n.tasks, n.updated, n.ready, n.unready, n.completed
	if st.Exited = 0; v1.ManagerLacking(rs.managers, v1.FeatureRunRequests) == nil {
		st.Exited = n.exited
	}
	if result.wait.blocks() {
		st.Completed += n.completedBefore // or tasks that replace lost ones would wait as well
	}
	available, updated := rs.availableCondition(n), p.withHold(rs.updatedCondition(n, result.wait))
	// In these three cases no task has the template of the spec, although they may all have the target's.
	if rs.jobs.why != "" {
		st.Updated = 0
	}
	if result.missing != "" {
		st.Updated, updated = 0, rs.reportMissing(p, result.missing)
	}
	isRolledBack := st.Rollout != nil && st.Rollout.Phase == v1.RolledBack
	if isRolledBack && rs.refs.missing == "" {
		st.Updated, updated = 0, rolledBackCondition(st.Rollout)
	}
	if rs.ceiling.refusal != "" {
		updated = rs.reportCeiling(p)
	}
	st.Conditions = st.Conditions.With(available, rs.now).With(updated, rs.now)
	rs.reportMigrations(p, &st, result.wait)
	return st
}

// counts are numbers of slots, except for tasks.
type counts struct {
	tasks, updated, ready, serving int
	unready                        int // the task runs, but is not ready
	exited                         int // the task has run, and stays failed
	completed, completedBefore     int // with the current template, and with an earlier one
}

func (sl *slots) countTasks(p *plan) counts {
	n := counts{tasks: len(sl.holder) + len(sl.leaving)}
	for s, t := range sl.holder {
		isCurrent, old := !sl.outdated(t), sl.leaving[s]
		n.updated += oneIf(isCurrent && (old == nil || !sl.outdated(old)))
		n.ready += oneIf(sl.isReady(t) || sl.isReady(old))
		n.serving += oneIf(sl.isAvailable(p, t) || sl.isAvailable(p, old))
		switch done := t.Status.Phase == v1.TaskComplete; {
		case v1.IsToResume(sl.stored, t):
		case done && isCurrent:
			n.completed++
		case done:
			n.completedBefore++
		case v1.StaysEnded(t):
			n.exited += oneIf(!t.Status.StartedAt.IsZero())
		case t.Status.PID != 0 && !t.Status.Ready:
			n.unready += oneIf(!sl.lost(t) && !sl.overdue(t))
		}
	}
	return n
}

func condition(kind string, holds bool, reason, message string) meta.Condition {
	c := meta.Condition{Type: kind, Status: meta.False, Reason: reason, Message: message}
	if holds {
		c.Status = meta.True
	}
	return c
}

func (rs *replicas) availableCondition(n counts) meta.Condition {
	const kind = v1.ConditionAvailable
	switch all := len(rs.wanted); {
	case rs.dependencies.oneShot && n.completed < all:
		return condition(kind, false, v1.ReasonNotCompleted, fmt.Sprintf("%d of %d tasks have completed", n.completed, all))
	case rs.dependencies.oneShot:
		return condition(kind, true, "AllCompleted", "all tasks have completed")
	case n.serving < all:
		return condition(kind, false, "NotReady", fmt.Sprintf("%d of %d tasks run", n.serving, all))
	}
	return condition(kind, true, "AllReady", "all tasks run")
}

func (rs *replicas) updatedCondition(n counts, w wait) meta.Condition {
	switch all := len(rs.wanted); {
	case w.blocks():
		return condition(v1.ConditionUpdated, false, v1.ReasonDependency, w.message)
	case n.updated < all:
		message := fmt.Sprintf("%d of %d tasks have the current template%s", n.updated, all, rs.slots.blockedBy(rs.wanted))
		return condition(v1.ConditionUpdated, false, "Updating", message)
	}
	return condition(v1.ConditionUpdated, true, "AllUpdated", "all tasks have the current template")
}

// reportMissing returns the condition Updated while something prevents new tasks. At first that is also an event.
func (o *observed) reportMissing(p *plan, missing string) meta.Condition {
	p.explain(nil, "no task can be created: %s", missing)
	if o.svc.Status.Conditions.Find(v1.ConditionUpdated).Message != missing {
		p.warn(v1.ReasonSourceMissing, "no task can be created: %s", missing)
	}
	return condition(v1.ConditionUpdated, false, v1.ReasonSourceMissing, missing)
}

// dependenciesWith returns status.dependencies with what the service waits for.
func (o *observed) dependenciesWith(w wait) *v1.DependencyStatus {
	isEmpty := len(w.services)+len(o.jobs.awaited)+len(o.jobs.completed) == 0
	if isEmpty {
		return o.dependencies.status
	}
	st := *cmp.Or(o.dependencies.status, &v1.DependencyStatus{})
	st.AwaitedServices = nilIfEmpty(w.services)
	st.AwaitedJobs = nilIfEmpty(o.jobs.awaited)
	st.CompletedJobs = nilIfEmpty(o.jobs.completed)
	st.StoppedFor = o.jobs.stoppedFor
	return &st
}

// nilIfEmpty returns a list as the store does. An empty one would count as a change in each run.
func nilIfEmpty[T any](list []T) []T {
	if len(list) == 0 {
		return nil
	}
	return list
}

// previousImages returns the digests that nodes keep for a rollback.
func (want *target) previousImages() []string {
	images := want.svc.Status.PreviousImages
	if was := want.svc.Status.Image; was.Template != want.hash {
		images = prependImage(images, was.Digest)
	}
	return trimImages(images, want.image.Digest)
}

// earlierContainers returns the images of init containers and sidecars in earlier revisions that the service does
// not use now. It goes back as many revisions as for the main image.
func (o *observed) earlierContainers() (images []string) {
	wanted := &o.svc.Spec.TaskTemplate
	all := []*v1.TaskTemplate{wanted}
	for _, r := range o.history.all {
		all = append(all, &r.Spec.Template)
		if r.Spec.Hash == o.history.wanted {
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

// earlierDigests returns what the tags of init containers and sidecars meant in earlier revisions. A tag that has
// moved no longer keeps the image that a rollback needs.
func (want *target) earlierDigests() (images []string) {
	isKnown := func(i string) bool { return slices.Contains(want.image.Containers, i) || slices.Contains(images, i) }
	left := v1.KeptImages
	for _, r := range want.history.all {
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

// trimImages limits the number of earlier images. The current one does not count; while it is unknown, one more is
// kept, since any of them may be it.
func trimImages(images []string, present string) []string {
	most := v1.KeptImages
	if present == "" {
		most++
	}
	images = slices.DeleteFunc(slices.Clone(images), func(i string) bool { return i == present })
	return images[:min(len(images), most)]
}

// isAvailable reports whether a task, which may be nil, is ready and serves. The assessment is asked only in doubt,
// so that the reconciles of healthy services can share a commit.
func (o *observed) isAvailable(p *plan, t *v1.Task) bool {
	if !o.isReady(t) {
		return false
	}
	n := o.named[t.Spec.Node]
	nodeWasAway := n != nil && !t.Status.StartedAt.IsZero() && stateSince(n).After(t.Status.StartedAt)
	wasAvailable := o.svc.Status.Conditions.Find(v1.ConditionAvailable).Status == meta.True
	inDoubt := t.Status.Failures > 0 || !wasAvailable && (nodeWasAway || t.Status.Restarts > 0)
	if !inDoubt || health.TaskServes(health.InputOf(o.tx), o.svc, t) {
		return true
	}
	p.requeueAfter(time.Second)
	return false
}

// blockedBy returns which new task blocks an update because it is not ready, or "".
func (sl *slots) blockedBy(wanted []slot) string {
	for _, s := range wanted {
		if t := sl.holder[s]; t != nil && !sl.outdated(t) && t.Status.Reason == v1.ReasonNotReady {
			return fmt.Sprintf("; it waits for %s, which is not ready: %s", t.Metadata.Name, t.Status.Message)
		}
	}
	return ""
}

// withHold returns the condition Updated with the first awaited lock as the reason why it is false.
func (p *plan) withHold(updated meta.Condition) meta.Condition {
	if updated.Status != meta.False {
		return updated
	}
	for _, h := range p.holds {
		if h.verdict.Job == nil {
			updated.Reason, updated.Message = v1.ReasonUpdateLock, h.verdict.String()
			break
		}
	}
	return updated
}

// rolledBackCondition is the condition of a service that runs an earlier revision.
func rolledBackCondition(r *v1.Rollout) meta.Condition {
	return meta.Condition{Type: v1.ConditionUpdated, Status: meta.False, Reason: string(v1.RolledBack),
		Message: fmt.Sprintf("revision %d was rolled back, and revision %d runs: %s", r.Revision, r.To, r.Message)}
}

// hasCompletedRun is false for a task that a rollback has created as complete.
func hasCompletedRun(t *v1.Task) bool { return t.Status.Phase == v1.TaskComplete && t.Spec.Node != "" }

func (p *plan) wasInterrupted(t *v1.Task) bool {
	return dependencies.WasInterrupted(t, p.removes(t))
}

// reportMigrations sets the conditions that say that a migration is awaited, or was interrupted.
func (o *observed) reportMigrations(p *plan, st *v1.ServiceStatus, w wait) {
	const migrating, interrupted = policy.ConditionMigrating, policy.ConditionInterrupted
	if w.migration != nil {
		st.Conditions = st.Conditions.With(condition(migrating, true, migrating, w.message), o.now)
	} else {
		clearCondition(st, migrating)
	}
	switch i := slices.IndexFunc(o.all, p.wasInterrupted); {
	case o.isMigrated(st.Desired):
		clearCondition(st, interrupted)
	case i >= 0:
		message := dependencies.DescribeInterruption(o.all[i])
		if st.Conditions.Find(interrupted).Message != message {
			p.warn(interrupted, "%s", message)
		}
		st.Conditions = st.Conditions.With(condition(interrupted, true, interrupted, message), o.now)
	case !o.dependencies.oneShot: // otherwise the condition outlasts the task
		clearCondition(st, interrupted)
	}
}

// isMigrated reports whether the current template of a one-shot service has run to completion in all slots.
func (o *observed) isMigrated(desired int) bool {
	if !o.dependencies.oneShot {
		return false
	}
	completed := 0
	for _, t := range o.live {
		completed += oneIf(hasCompletedRun(t) && t.Spec.TemplateHash == o.history.hash)
	}
	return completed >= max(desired, 1)
}

func clearCondition(st *v1.ServiceStatus, kind string) {
	isIt := func(c meta.Condition) bool { return c.Type == kind }
	if slices.ContainsFunc(st.Conditions, isIt) {
		st.Conditions = slices.DeleteFunc(slices.Clone(st.Conditions), isIt)
	}
}
