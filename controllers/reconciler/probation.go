package reconciler

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/probation"
)

// crashesOf returns how often a task of the update has crashed, and when that is forgotten.
func (u *update) crashesOf(t *v1.Task) (int, time.Duration) {
	if u.up == nil {
		return 0, 0
	}
	return u.up.crashes.Of(t, u.now, time.Duration(*u.how.Monitor))
}

// failing returns the new tasks that were given up or fail repeatedly. After an update only their own failures count: that a node
// refuses a task later says nothing about the revision.
func (u *update) failing() (out []*v1.Task) {
	for _, t := range slices.Concat(u.waits, u.fresh) {
		crashes, _ := u.crashesOf(t)
		if u.rollout.Phase == v1.RolloutComplete && probation.CannotStart(t) {
			continue
		}
		u.doubtful = u.doubtful || probation.Doubtful(t, crashes)
		refused := u.rollout.Phase != v1.RolloutComplete && (probation.CannotRun(t) || t.Status.Phase == v1.TaskFailed)
		if (refused || probation.Fails(t, crashes)) && !u.unreachable(t) {
			out = append(out, t)
		}
	}
	return out
}

func (u *update) describeFailure(t *v1.Task) string {
	crashes, _ := u.crashesOf(t)
	return t.Metadata.Name + " " + probation.Describe(t, crashes)
}

// passesProbation watches a complete update, and reports whether it has not failed. The probation is over when tasks have run for
// update.monitor, and none has crashed for that long. A job that others wait for also has to end.
func (u *update) passesProbation() bool {
	r := u.rollout
	if !r.Probation {
		return true
	}
	if !u.tolerates(len(u.failing())) {
		r.Probation = false
		return false
	}
	name, monitor := u.svc.Metadata.Name+" probation", time.Duration(*u.how.Monitor)
	if len(u.fresh) > 0 && len(u.waits) == 0 && !slices.ContainsFunc(u.fresh, func(t *v1.Task) bool { return !u.unreachable(t) }) {
		u.up.unchangedFor(name, "", 0, u.now) // it begins when a node is back
		return true
	}
	left := monitor - u.up.unchangedFor(name, r.Name(), 0, u.now)
	for _, t := range slices.Concat(u.waits, u.fresh) {
		_, calm := u.crashesOf(t)
		if left = max(left, calm); t.Status.Failures > 0 && !t.Status.Phase.Terminal() && !probation.CannotStart(t) && !u.unreachable(t) {
			left = max(left, pullPollInterval) // it may be about to fail
		}
	}
	works := u.job && slices.ContainsFunc(u.fresh, func(t *v1.Task) bool { return t.Status.Ready && !u.unreachable(t) })
	if r.Probation = (left > 0 || works) && monitor > 0; r.Probation && left > 0 {
		u.requeueAfter(left)
	}
	return true
}
