package reconciler

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
)

// examine returns what a task of the update tells about its revision.
func (u *update) examine(t *v1.Task) rollback.Evidence {
	return u.judge.Examine(u.svc, t, u.rollout.Phase == v1.RolloutComplete)
}

// failing returns the new tasks that fail by their own fault.
func (u *update) failing() (out []*v1.Task) {
	for _, t := range slices.Concat(u.waits, u.fresh) {
		if u.unreachable(t) {
			if u.onFaultyDisk(t) {
				u.examine(t) // so that its failures are still excused when the disk works again
			}
			continue
		}
		e := u.examine(t)
		u.doubtful = u.doubtful || e.Doubtful && !e.Fails
		if e.Fails {
			out = append(out, t)
		}
		if e.Watch > 0 && t.Status.Reason == v1.ReasonNotReady || e.Excused { // no change of the task will trigger a run
			u.requeueAfter(e.Watch)
		}
	}
	return out
}

// attempt changes whenever a rollout turns to another revision.
func (u *update) attempt() string {
	retries := 0
	if u.rollout.Retry != nil {
		retries = u.rollout.Retry.Count
	}
	return fmt.Sprintln(u.rollout.Name(), u.rollout.To, retries)
}

// passesProbation watches a complete update, and reports whether it has not failed.
func (u *update) passesProbation() bool {
	if !u.rollout.Probation {
		return true
	}
	if u.hasYetToStart() {
		u.restartProbation()
		return false
	}
	if !u.tolerates(len(u.failing())) {
		u.rollout.Probation = false
		return false
	}
	u.followProbation()
	return true
}

// hasYetToStart reports whether an update was complete only because its nodes were down, and one of them is back.
func (u *update) hasYetToStart() bool {
	if r := u.history.of(u.hash); r == nil || r.Status.Good || len(u.waits) == 0 {
		return false
	}
	hasStarted := func(t *v1.Task) bool { return !t.Status.StartedAt.IsZero() }
	return !slices.ContainsFunc(u.waits, hasStarted) && !slices.ContainsFunc(u.fresh, hasStarted)
}

func (u *update) probationTimer() string { return u.svc.Metadata.Name + " probation" }

func (u *update) restartProbation() { u.up.unchangedFor(u.probationTimer(), "", 0, u.now) }

// followProbation ends the probation when update.monitor is over, the tasks are ready, and none has crashed for that
// long. A job that others wait for also has to end.
func (u *update) followProbation() {
	tasks := slices.DeleteFunc(slices.Concat(u.waits, u.fresh), u.unreachable)
	if len(u.fresh) > 0 && len(tasks) == 0 {
		u.restartProbation() // it begins when a node is back
		return
	}
	if r := u.history.of(u.hash); r != nil && !r.Status.Good && len(u.fresh) == 0 && !u.doubtful {
		u.restartProbation() // it was complete only because its node was down, and has not served yet
	}
	left := time.Duration(*u.how.Monitor) - u.up.unchangedFor(u.probationTimer(), u.attempt(), 0, u.now)
	for _, t := range tasks {
		if e := u.examine(t); !e.Fails && !u.spare(t) {
			left = max(left, e.Watch)
		}
	}
	works := u.job && slices.ContainsFunc(tasks, func(t *v1.Task) bool { return t.Status.Ready })
	u.rollout.Probation = left > 0 || works
	if left > 0 {
		u.requeueAfter(left)
	}
}

// sameShortages is false if an acute shortage begins or ends, or gets another offender. Updates are judged by that.
func sameShortages(a, b *v1.Node) bool { return slices.Equal(offendersOn(a), offendersOn(b)) }

func offendersOn(n *v1.Node) (tasks []string) {
	for _, s := range n.Status.Shortages {
		if s.Acute {
			tasks = append(tasks, s.Task)
		}
	}
	return tasks
}
