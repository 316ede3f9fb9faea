package tasks

import (
	"cmp"
	"maps"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/host"
)

// A program cannot work while its node has the lock. So the node gives it back if the leader has not stopped the task
// within maxTaken, and tries again after retakeAfter.
const (
	maxTaken    = 30 * time.Second
	retakeAfter = 5 * time.Minute
)

// lockWaits has the tasks whose update lock is asked for, by name.
type lockWaits map[string]lockWait

type lockWait struct {
	taken    time.Time // when the node got the lock
	deleted  time.Time // when the task was first seen to be deleted
	stopping bool      // nothing resumes the wait
}

// retain returns the waits without those of tasks that are gone.
func (w lockWaits) retain(all []*v1.Task) lockWaits {
	if w == nil {
		return lockWaits{}
	}
	maps.DeleteFunc(w, func(name string, _ lockWait) bool {
		return !slices.ContainsFunc(all, func(t *v1.Task) bool { return t.Metadata.Name == name })
	})
	return w
}

// followUpdateLock takes the update lock of a task that the leader wants to stop, and reports who has it.
func (c *Controller) followUpdateLock(t *v1.Task, s *host.State, others partners, d *decision, now time.Time) {
	runs := s != nil && s.Phase == host.Running
	switch {
	case runs && !t.Metadata.Deleted.IsZero():
		c.lockWaits.finishWork(t, s, others, d, now)
		d.want.TakeUpdateLock = t.Spec.UpdateLock != nil
	case t.Spec.UpdateLock == nil || !runs:
		d.status.UpdateLock = ""
	case t.Status.StopRequest.Deadline.IsZero(), s.UpdateLock != v1.LockHeld && others.isAtWorkWith(t, now):
		delete(c.lockWaits, t.Metadata.Name)
		d.status.UpdateLock = s.UpdateLock // a reboot may be waiting
	default:
		isAlone := c.Disconnected != nil && c.Disconnected()
		d.want.TakeUpdateLock = !isAlone && c.lockWaits.mayTake(t, s, now)
		d.status.UpdateLock = s.UpdateLock
		d.after = trigger.Sooner(d.after, pollInterval)
	}
}

func (w lockWaits) mayTake(t *v1.Task, s *host.State, now time.Time) bool {
	wait := w[t.Metadata.Name]
	if since := now.Sub(wait.taken).Abs(); since < retakeAfter {
		return since < maxTaken
	}
	if s.UpdateLock == v1.LockTaken {
		w[t.Metadata.Name] = lockWait{taken: now}
	}
	return true
}

// finishWork keeps a task running that was deleted in the belief that its node has the lock, until that is true again.
// The node may have given it back since its report, or the process may be a new one. The same goes for the locks of its guests.
func (w lockWaits) finishWork(t *v1.Task, s *host.State, others partners, d *decision, now time.Time) {
	left := w.timeToFinish(t, s, now)
	for _, guest := range others.all {
		if guest.Spec.NetworkTask == t.Metadata.Name && !guest.Metadata.Deleted.IsZero() {
			left = max(left, w.timeToFinish(guest, stateOf(guest, others.states), now))
		}
	}
	wait := w[t.Metadata.Name]
	if left > 0 && !wait.stopping {
		d.status = t.Status
		d.start(t, s.Attempt, s.Failures)
		d.after = trigger.Sooner(d.after, left)
	}
	if t.Spec.UpdateLock != nil || left > 0 {
		wait.stopping = !d.wanted
		w[t.Metadata.Name] = wait
	}
}

// timeToFinish returns how long a deleted task may still work under a lock that its node has lost, or 0.
func (w lockWaits) timeToFinish(t *v1.Task, s *host.State, now time.Time) time.Duration {
	if t.Spec.UpdateLock == nil || s == nil || s.Phase != host.Running {
		return 0
	}
	wait := w[t.Metadata.Name]
	if wait.deleted.IsZero() {
		wait.deleted = now
		w[t.Metadata.Name] = wait
	}
	isReady := s.Reason == "" || s.Reason == host.ReasonUnchecked
	lostLock := t.Status.UpdateLock == v1.LockTaken && s.UpdateLock != v1.LockTaken
	if !lostLock || !isReady || wait.stopping {
		return 0
	}
	return max(time.Duration(*t.Spec.UpdateLock.Timeout)-now.Sub(wait.deleted).Abs(), 0)
}

// partners finds the tasks of this node that have to stop together, since they share namespaces.
type partners struct {
	all    []*v1.Task
	states []host.State
}

// isAtWorkWith reports whether the stop of a task has to wait for the lock of a partner anyway. The task keeps its own
// lock meanwhile, and so can go on working.
func (p partners) isAtWorkWith(t *v1.Task, now time.Time) bool {
	owner := cmp.Or(namespaceOwner(t, p.all), t)
	if owner.Status.StopRequest.Deadline.IsZero() {
		return false
	}
	return slices.ContainsFunc(p.all, func(other *v1.Task) bool {
		isPartner := other != t && (other == owner || other.Spec.NetworkTask == owner.Metadata.Name)
		if !isPartner || !other.Status.StopRequest.Deadline.After(now) {
			return false
		}
		s := stateOf(other, p.states)
		return s != nil && s.UpdateLock == v1.LockHeld
	})
}
