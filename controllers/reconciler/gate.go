package reconciler

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// heldTask is a task that would be stopped now if the gate allowed it.
type heldTask struct {
	task    *v1.Task
	verdict policy.Verdict
}

// mayStop reports whether the gate lets a task stop now. If not, the plan records the wait. The gate keeps no task from
// getting a successor: the program could not work for as long as that takes to arrive.
func (p *plan) mayStop(t *v1.Task, why cause) bool {
	verdict := p.gate.MayStop(t, why.stop)
	if verdict.Passes() {
		return true
	}
	if !p.isHeld(t) {
		p.holds = append(p.holds, heldTask{t, verdict})
		if verdict.Job != nil && verdict.Job != t {
			p.explain(t, "%s; its stop %s", why.text, verdict)
		}
	}
	if verdict.Job != nil && verdict.Job != t { // its end triggers no run of this service
		p.requeueAfter(dependencies.RecheckInterval)
	}
	for _, l := range verdict.Locks {
		if !l.IsOverdue {
			p.requeueAfter(l.Deadline.Sub(p.gate.Now))
		}
	}
	return false
}

// removeTask removes a task if the gate and the room in the commit allow that, and reports whether they do. Otherwise a
// later run comes to the same conclusion. The reconciler has no other way to end a process.
func (p *plan) removeTask(t *v1.Task, why cause) bool {
	if !p.mayStop(t, why) {
		return false
	}
	// A guest goes in the same commit, so that its node can tell that the two were deleted with its lock taken.
	locks := p.gate.MayStop(t, why.stop).Locks
	var guests []*v1.Task
	for _, l := range locks {
		if l.Task != t {
			guests = append(guests, l.Task)
		}
	}
	if p.writesLeft <= len(guests) {
		return false
	}
	p.writesLeft -= 1 + len(guests)
	p.remove, p.guests = append(p.remove, t), append(p.guests, guests...)
	p.causes[t.Metadata.Name] = why
	for _, l := range locks {
		if l.Task.Status.UpdateLock == v1.LockHeld {
			p.warn("UpdateLockExpired", "%s is stopped although it holds its update lock: the timeout is over",
				l.Task.Metadata.Name)
		}
	}
	return true
}

// isHeld reports whether the gate holds a task, which may be nil.
func (p *plan) isHeld(t *v1.Task) bool {
	return slices.ContainsFunc(p.holds, func(h heldTask) bool { return h.task == t })
}

// holdsPredecessorOf reports whether the gate holds a task whose place a new one takes, also in another mode.
func (p *plan) holdsPredecessorOf(t *v1.Task) bool {
	return slices.ContainsFunc(p.holds, func(h heldTask) bool {
		hasOtherMode := (h.task.Spec.OnlyNode == "") != (t.Spec.OnlyNode == "")
		return h.task != t && (hasOtherMode || v1.SameSlot(h.task, t))
	})
}

// isGatedOnDownNode reports whether a task that the gate may hold is on a node that is cut off. If it were deleted now,
// it would be stopped whenever the node is back: in the middle of its work.
func (o *observed) isGatedOnDownNode(t *v1.Task) bool {
	isCutOff := o.lost(t) && o.named[t.Spec.Node] != nil && !o.mustMove(t)
	return isCutOff && len(o.gate().Lockers(t)) > 0
}

// gate returns the gate, for which the service has the template that it runs now.
func (o *observed) gate() policy.Gate { return policy.GateOf(o.tx).After(o.svc) }

// whyUnwanted returns why a slot is not wanted any more. Only the user's wish for fewer tasks waits for no lock.
func (o *observed) whyUnwanted(s slot) cause {
	why := o.describeUnwanted(s)
	switch {
	case o.svc.Spec.Replicas != nil && *o.svc.Spec.Replicas == 0: // the way to end a migration that hangs
		why.stop = policy.Emergency
	case s.number > 0 && o.svc.Spec.Mode != v1.Global:
		why.stop = policy.Dismissal
	}
	return why
}

// stopForVolume returns the cause for which a task has to stop for one of its volumes. Its text is "" if there is none.
func (o *observed) stopForVolume(t *v1.Task) cause {
	why := cause{text: o.whyVolumeStops(t), asked: true}
	if why.text != "" && o.losesVolume(t) { // what it still writes is lost
		return why.atOnce()
	}
	return why
}

// holdsUpVolume reports whether work on a volume has to wait for a task.
func (o *observed) holdsUpVolume(p *plan, t *v1.Task) bool {
	why := o.stopForVolume(t)
	return why.text != "" && !p.mayStop(t, why)
}

// requestStops asks for the locks of the held tasks, and of those that a set or the owner of their namespaces waits for.
// It withdraws all other requests, and reports whether the commit had room for that.
func (p *plan) requestStops(tx *control.Tx, o *observed) bool {
	requests := map[*v1.Task]v1.StopRequest{}
	for _, h := range p.holds {
		requests[h.task] = h.verdict.Request
	}
	for _, t := range o.live {
		has := t.Status.StopRequest
		want, isHeld := requests[t]
		if !isHeld && o.isAboutToBeReplaced(t) {
			want.Deadline = p.gate.LockDeadline(t)
			if has.Deadline.IsZero() { // a closed window or an error has withdrawn the request, but not restarted the timeout
				want.Deadline = want.Deadline.Add(-rollback.EarlierLockWait(tx, t))
			}
		}
		if want.Deadline.IsZero() && t.Spec.NetworkTask != "" {
			want.Deadline = p.deadlineAsGuest(tx, t)
		}
		if has.Deadline.Equal(want.Deadline) || p.removes(t) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, t, func(t *v1.Task) { t.Status.StopRequest = want })
	}
	return true
}

// deadlineAsGuest returns until when the owner of a task's namespaces waits for its lock, or the zero time.
func (p *plan) deadlineAsGuest(tx *control.Tx, t *v1.Task) time.Time {
	owner, ok := control.Get[v1.Task](tx, t.Spec.NetworkTask)
	if !ok || owner.Status.StopRequest.Deadline.IsZero() {
		return time.Time{}
	}
	for _, l := range p.gate.MayStop(owner, policy.Replacement).Locks {
		if l.Task == t {
			return l.Deadline
		}
	}
	return time.Time{}
}

// isAboutToBeReplaced reports whether the lock of a task is wanted before its turn in an update. That is so while a set
// waits for it. If the set has given up, it remains so until that piece of work ends, or its timeout would count twice.
func (o *observed) isAboutToBeReplaced(t *v1.Task) bool {
	if t.Spec.UpdateLock == nil || !t.Status.Ready {
		return false
	}
	isStillHeld := t.Status.UpdateLock == v1.LockHeld && !t.Status.StopRequest.Deadline.IsZero()
	isOutdated := t.Spec.TemplateHash != o.templateHash()
	if isStillHeld && (isOutdated && !o.paused() || o.hasOutdatedOwner(t)) {
		return true
	}
	return slices.Contains(rollback.LocksAskedFor(o.tx, t.Spec.Service), t.Metadata.Name)
}

// hasOutdatedOwner reports whether an update is going to replace the task whose namespaces a task shares.
func (o *observed) hasOutdatedOwner(t *v1.Task) bool {
	owner, hasOwner := control.Get[v1.Task](o.tx, t.Spec.NetworkTask)
	svc, hasService := o.service(t.Spec.NamespaceOwner())
	if !hasOwner || !hasService {
		return false
	}
	isUnseen := svc.Status.ObservedGeneration < svc.Metadata.Generation
	goesOn := svc.Status.Rollout != nil && svc.Status.Rollout.Phase == v1.RolloutProgressing
	return isUnseen || goesOn && owner.Spec.TemplateHash != svc.Status.Image.Template
}

// ownerOfLocker returns the service that may wait for the lock of a task that shares its namespaces.
func ownerOfLocker(old, new *v1.Task) []string {
	if old == nil || old.Spec.UpdateLock == nil || old.Spec.NamespaceOwner() == "" {
		return nil
	}
	isSame := new != nil && new.Metadata.Deleted.Equal(old.Metadata.Deleted) &&
		new.Status.UpdateLock == old.Status.UpdateLock && new.Status.Ready == old.Status.Ready
	if isSame {
		return nil
	}
	return []string{old.Spec.NamespaceOwner()}
}
