package reconciler

import (
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/lockwait"
	"warren.io/warren/controllers/internal/policy"
	"warren.io/warren/runtime/control"
)

// hold is why a task may not be replaced now. The zero value holds nothing.
type hold struct {
	reason  string // for the condition Updated
	message string // begins with a verb: "waits for ..."
	until   time.Time
}

// gate decides whether a task may be stopped voluntarily now. It never holds one that is not ready. Nor does it keep a
// task from getting a successor: the program could not work for as long as that takes to arrive.
type gate struct {
	now time.Time
	// lock is that of the service's current template. A shorter timeout there also applies to older tasks.
	lock *v1.UpdateLock
}

// mayStop returns what keeps a task from being stopped, and what its node is to be asked meanwhile.
func (g gate) mayStop(t *v1.Task) (hold, v1.StopRequest) {
	if !t.Status.Ready || t.Spec.UpdateLock == nil {
		return hold{}, v1.StopRequest{}
	}
	deadline := g.deadline(t)
	request := v1.StopRequest{Deadline: deadline}
	if !deadline.After(g.now) || t.Status.UpdateLock == v1.LockTaken {
		return hold{}, request
	}
	message := fmt.Sprintf("waits for the update lock of %s, until %s at most",
		t.Metadata.Name, deadline.Format(time.RFC3339))
	return hold{reason: v1.ReasonUpdateLock, message: message, until: deadline}, request
}

// deadline returns when the lock of a task ceases to count.
func (g gate) deadline(t *v1.Task) time.Time {
	timeout, request := *t.Spec.UpdateLock.Timeout, t.Status.StopRequest
	if g.lock != nil {
		timeout = min(timeout, *g.lock.Timeout)
	}
	if request.Remaining > 0 { // a leader of release 0.2.4 has waited in an earlier window
		timeout = min(timeout, request.Remaining)
	}
	latest := g.now.Add(time.Duration(timeout)).UTC()
	if request.Deadline.IsZero() || request.Deadline.After(latest) { // the clock may have been set back
		return latest
	}
	return request.Deadline
}

// heldTask is a task that would be stopped now if the gate allowed it.
type heldTask struct {
	hold
	task    *v1.Task
	request v1.StopRequest
}

func (o *observed) gate() gate {
	return gate{now: o.now, lock: o.svc.Spec.UpdateLock}
}

// passes reports whether a gate lets a task stop now. If not, the plan records the wait.
func (o *observed) passes(p *plan, g gate, t *v1.Task) bool {
	if o.lost(t) || o.drain(t.Spec.Node) == v1.DrainForce {
		return true
	}
	h, request := g.mayStop(t)
	if h.reason == "" {
		if t.Status.Ready && t.Status.UpdateLock == v1.LockHeld {
			p.warn("UpdateLockExpired", "%s is stopped although it holds its update lock: the timeout is over",
				t.Metadata.Name)
		}
		return true
	}
	p.holds = append(p.holds, heldTask{hold: h, task: t, request: request})
	if h.until.After(o.now) {
		p.requeueAfter(h.until.Sub(o.now))
	}
	return false
}

// isUnlocked reports whether a task may stop now. If not, the plan records the wait.
func (o *observed) isUnlocked(p *plan, t *v1.Task) bool { return o.passes(p, o.gate(), t) }

// isHeld reports whether the gate holds a task, which may be nil.
func (p *plan) isHeld(t *v1.Task) bool {
	return slices.ContainsFunc(p.holds, func(h heldTask) bool { return h.task == t })
}

// isGatedOnDownNode reports whether a task that the gate may hold is on a node that is cut off. If it were deleted now,
// it would be stopped whenever the node is back: in the middle of its work.
func (o *observed) isGatedOnDownNode(t *v1.Task) bool {
	mayHold := t.Spec.UpdateLock != nil && t.Status.Ready
	return mayHold && o.lost(t) && o.named[t.Spec.Node] != nil && !o.mustMove(t)
}

// holdsUpVolume reports whether a volume that is about to move has to wait for the lock of a task.
func (o *observed) holdsUpVolume(p *plan, t *v1.Task) bool {
	moves := func(v *v1.Volume) bool {
		_, uses := t.Spec.Volumes()[v.Metadata.Name]
		return uses && v1.MoveStopsTasks(v) && v.Status.Node == t.Spec.Node
	}
	return slices.ContainsFunc(o.mounted, moves) && !o.isUnlocked(p, t)
}

// holdsUpNode reports whether the task of a global service stays for its lock on a node that it has to leave.
func (o *observed) holdsUpNode(p *plan, t *v1.Task) bool {
	return t.Spec.OnlyNode != "" && !policy.IsScaledToZero(o.svc) && !o.isUnlocked(p, t)
}

// requestStops asks for the locks of the held tasks and of those that a set waits for, and withdraws all other requests.
// It reports whether the commit had room for that.
func (p *plan) requestStops(tx *control.Tx, o *observed) bool {
	requests := map[*v1.Task]v1.StopRequest{}
	for _, h := range p.holds {
		requests[h.task] = h.request
	}
	for _, t := range o.live {
		has := t.Status.StopRequest
		want, isHeld := requests[t]
		if !isHeld && o.isAboutToBeReplaced(t) {
			want.Deadline = o.gate().deadline(t)
			if has.Deadline.IsZero() { // a closed window or an error has withdrawn the request, but not restarted the timeout
				want.Deadline = want.Deadline.Add(-lockwait.Earlier(tx, t))
			}
		}
		isCurrent := has.Deadline.Equal(want.Deadline) && has.Remaining == want.Remaining
		if isCurrent || p.removes(t) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, t, func(t *v1.Task) { t.Status.StopRequest = want })
	}
	return true
}

// isAboutToBeReplaced reports whether the lock of a task is wanted before its turn in an update. That is so while a set
// waits for it. If the set has given up, it remains so until that piece of work ends, or its timeout would count twice.
func (o *observed) isAboutToBeReplaced(t *v1.Task) bool {
	if t.Spec.UpdateLock == nil || !t.Status.Ready {
		return false
	}
	isStillHeld := t.Status.UpdateLock == v1.LockHeld && !t.Status.StopRequest.Deadline.IsZero()
	isOutdated := t.Spec.TemplateHash != o.templateHash()
	if isStillHeld && isOutdated && !o.paused() {
		return true
	}
	return slices.Contains(lockwait.AskedFor(o.tx, t.Spec.Service), t.Metadata.Name)
}
