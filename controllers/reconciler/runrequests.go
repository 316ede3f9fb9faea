package reconciler

import (
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// passedRequest is the request of a service as one of its tasks gets it.
type passedRequest struct {
	task    *v1.Task
	request v1.RunRequest
}

// isOver reports whether a task has ended, and no request starts it again.
func (o *observed) isOver(t *v1.Task) bool {
	return t.Status.Phase.Terminal() && !v1.IsToResume(o.stored, t)
}

// staysEnded reports whether a task has ended, and is not replaced whatever becomes of its node.
func (o *observed) staysEnded(t *v1.Task) bool { return v1.StaysEnded(t) && o.isOver(t) }

// setAside takes the tasks of a stopped service out of their slots, so that the later stages neither replace nor count
// them. It removes those that no node can stop.
func (sl *slots) setAside(p *plan) {
	for _, t := range sl.live {
		holdsUpOthers := sl.lost(t) && (sl.named[t.Spec.Node] == nil || sl.mustMove(t) || sl.whyVolumeStops(t) != "")
		if !t.Status.Phase.Terminal() && (t.Spec.Node == "" || holdsUpOthers) && !p.removes(t) {
			p.removeTask(t, asked("service %s is stopped", sl.svc.Metadata.Name).atOnce())
		}
	}
	clear(sl.holder)
	clear(sl.leaving)
	clear(sl.standIns)
}

// whyCannotResume returns why a task that is to start again has to be replaced instead, or "". What would also move
// a running task is left to fillSlot.
func (want *target) whyCannotResume(p *plan, t *v1.Task) string {
	switch {
	case !v1.IsToResume(want.stored, t), want.outdated(t), want.lost(t):
		return ""
	case t.Status.Phase == v1.TaskRejected:
		return fmt.Sprintf("node %s has rejected %s", t.Spec.Node, t.Metadata.Name)
	case !v1.AwaitsAttempt(t) && !want.hasRoom(want.named[t.Spec.Node], t, p.requests...):
		return fmt.Sprintf("node %s has no room for %s any more", t.Spec.Node, t.Metadata.Name)
	}
	return ""
}

// hasRoom reports whether the reservations of a task fit on a node, also once some others have got their requests.
func (o *observed) hasRoom(n *v1.Node, t *v1.Task, passed ...passedRequest) bool {
	free := n.Status.Capacity
	for _, x := range control.Where[v1.Task](o.tx, v1.ByNode, n.Metadata.Name) {
		if policy.TakesRoom(x) || slices.ContainsFunc(passed, func(r passedRequest) bool { return r.task == x }) {
			free = free.Minus(x.Spec.Resources.Reservations)
		}
	}
	return t.Spec.Resources.Reservations.FitsInto(free)
}

// passRequest passes the last request of a service on to the tasks that stay, and returns status.runRequest. Tasks on
// nodes that are down get it too, but are not waited for.
func (rs *replicas) passRequest() int64 {
	request, done := v1.RunRequestOf(rs.stored), rs.stored.Status.RunRequest
	if request.Number == 0 {
		return done
	}
	isDone := true
	for _, t := range rs.live {
		if rs.plan.removes(t) {
			continue
		}
		isOpen := v1.AwaitsAttempt(t) || policy.StopOf(t) != "" && !t.Status.Phase.Terminal()
		if t.Spec.RunRequest.Number != request.Number {
			isOpen = rs.passTo(t, request)
		}
		isDone = isDone && (!isOpen || rs.lost(t))
	}
	if isDone {
		return request.Number
	}
	return done
}

// passTo gives a task a request as soon as it may have it, and reports whether that is to be waited for.
func (rs *replicas) passTo(t *v1.Task, request v1.RunRequest) (isOpen bool) {
	p, hasEnded := rs.plan, t.Status.Phase.Terminal()
	hasBegun := !t.Status.StartedAt.IsZero() || t.Status.Restarts > 0
	next := t.Status.Restarts + 2
	request.Attempt = t.Spec.RunRequest.Attempt
	switch {
	case p.writesLeft <= 0:
		p.requeue()
		return true
	case request.Action == v1.RunStop && !hasEnded && rs.awaitsClients():
		p.explain(t, "it stops when the services that depend on it have stopped")
		return true
	case request.Action == v1.RunStop:
		request.Attempt, isOpen = min(request.Attempt, next-1), !hasEnded // a start that has not begun is off
	case policy.StopOf(t) != "" && !hasEnded: // until its stop has ended, its status may lack an attempt
		return true
	case v1.IsToResume(rs.stored, t):
		if !rs.mayResume(t) {
			return false // it is replaced, or the status says what it lacks
		}
		if why := rs.updateBeforeStart(); why != "" {
			p.explain(t, "%s", why)
			return true
		}
		rs.ceiling.room.Take(t.Spec.Slot, t.Spec.OnlyNode)
		request.Attempt, isOpen = next, true
	case request.Action == v1.RunRestart && hasBegun:
		if !p.mayStop(t, asked("service %s is restarted", rs.svc.Metadata.Name)) {
			return true
		}
		request.Attempt, isOpen = max(next, request.Attempt), true
	default:
		isOpen = v1.AwaitsAttempt(t)
	}
	p.writesLeft--
	p.requests = append(p.requests, passedRequest{t, request})
	return isOpen
}

// mayResume reports whether a task that has ended can start again where it is.
func (rs *replicas) mayResume(t *v1.Task) bool {
	isReplaced := rs.outdated(t) || rs.mustMove(t) || rs.whyVolumeStops(t) != "" || rs.whyCannotResume(rs.plan, t) != ""
	return rs.slots.holder[slotOf(t)] == t && !isReplaced && rs.fitsCeiling(slotOf(t))
}

// updateBeforeStart says which dependency is in the middle of an update, or returns "". A node would take its old tasks
// for the new ones.
func (o *observed) updateBeforeStart() string {
	for _, on := range v1.OnServices(o.stored.Spec.DependsOn) {
		other, ok := o.service(on.Service)
		if !ok || v1.IsStopped(other) || isPaused(other) {
			continue
		}
		if why := awaitedUpdate(o.tx, on, other, false); why != "" {
			return why
		}
	}
	return ""
}

// awaitsClients reports whether a service that depends on this one is being stopped.
func (o *observed) awaitsClients() bool {
	isOwn := func(on v1.Dependency) bool { return on.Key() == o.stored.Key() }
	return slices.ContainsFunc(control.Where[v1.Service](o.tx, v1.BySource, o.stored.Key().String()), func(client *v1.Service) bool {
		isStopping := v1.IsStopped(client) && v1.HasOpenRunRequest(client)
		return isStopping && slices.ContainsFunc(client.Spec.DependsOn, isOwn) && !o.judge.DependsOn(o.stored, client.Key())
	})
}

func (r passedRequest) write(tx *control.Tx) {
	control.Modify(tx, r.task, func(t *v1.Task) { t.Spec.RunRequest = r.request })
}
