package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// vipChanged triggers a run if a VIP is gone, since then nobody needs the tasks of its service, or if other nodes start or stop to
// serve it, for which tasks here may wait, or if its networks change.
func (c *Controller) vipChanged(old, new *v1.VIP) []string {
	if len(c.draining) > 0 { // the VIP of a deleted service loses its ports before it goes
		return control.One(old, new)
	}
	if len(c.suspects) > 0 || new == nil {
		return control.One(old, new)
	}
	networksChanged := old != nil && !slices.Equal(old.Spec.Networks, new.Spec.Networks)
	wasServedElsewhere := old != nil && c.servedElsewhere(old)
	if networksChanged || wasServedElsewhere != c.servedElsewhere(new) {
		return control.One(old, new)
	}
	return nil
}

func (c *Controller) servedElsewhere(v *v1.VIP) bool {
	return slices.ContainsFunc(v.Spec.Backends, func(b v1.Backend) bool { return b.Node != c.Node })
}

// sameService is false if tasks may have to wait for a service, or need not wait any more.
func sameService(a, b *v1.Service) bool {
	return slices.Equal(a.Spec.DependsOn, b.Spec.DependsOn) && startedElsewhere(a) == startedElsewhere(b) && completed(a) == completed(b) &&
		v1.IsStopped(a) == v1.IsStopped(b) && v1.HasOpenRunRequest(a) == v1.HasOpenRunRequest(b) && sameForTasks(a, b)
}

// sameForTasks reports whether two versions of a service have the same networks, standing and optional dependencies.
func sameForTasks(a, b *v1.Service) bool {
	sameStanding := a.Spec.Priority == b.Spec.Priority && a.Spec.Eviction == b.Spec.Eviction
	return slices.Equal(a.Spec.Networks, b.Spec.Networks) && sameStanding &&
		slices.Equal(v1.FailedDependencies(a), v1.FailedDependencies(b)) && scaledToZero(a) == scaledToZero(b)
}

func scaledToZero(s *v1.Service) bool { return s.Spec.Replicas != nil && *s.Spec.Replicas == 0 }

func startedElsewhere(s *v1.Service) bool {
	return s.Status.Unready+s.Status.Completed+s.Status.Exited > 0
}
func completed(s *v1.Service) bool {
	return s.Status.Desired > 0 && s.Status.Completed >= s.Status.Desired
}

// checkDependencies keeps a task from starting before the services that its own depends on: for the first time, on request, and after
// its machine was off. It looks at the tasks on this machine, not at their stored state, which is outdated when all machines of a
// site start at the same time.
func (c *Controller) checkDependencies(tx *control.Tx, t *v1.Task, s *host.State, all []*v1.Task, seen []host.State, d *decision) {
	first := attemptOf(s) == 0 // also while it waits for room: its predecessor would be stopped for it
	isRequested := owesAttempt(t, s)
	if !d.wanted || d.status.Phase.Terminal() || !first && (d.want.Attempt <= s.Attempt || !s.Cold && !isRequested) {
		return
	}
	svc, ok := serviceOf(tx, t)
	if !ok && t.Status.Reason == v1.ReasonDependency { // its service was deleted, and it will be soon
		d.hold(s, v1.ReasonDependency, t.Status.Message)
	}
	if !ok || len(svc.Spec.DependsOn) == 0 {
		return
	}
	doubt := c.suspects.clear(tx)
	var old time.Duration                                     // how long the stored state of other nodes may be from before the outage
	afterOutage := !first && !isRequested || t.Spec.Job != "" // a run that catches up is a new task
	if cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName); ok && afterOutage {
		old = max(0, time.Duration(cluster.Spec.DownAfter)-tx.Now().Sub(c.started))
	}
	for _, on := range v1.OnServices(svc.Spec.DependsOn) {
		other, ok := control.Get[v1.Service](tx, on.Service)
		if on.Optional && (!ok || scaledToZero(other) || slices.Contains(v1.FailedDependencies(svc), on.Service)) {
			continue
		}
		if waivesDependency(t, on, other, isRequested) {
			continue
		}
		if ok && c.dependencyMet(tx, on, other, all, seen, old > 0) {
			continue
		}
		why := fmt.Sprintf("waits until service %s is %s", on.Service, strings.ToLower(string(on.Condition)))
		if !ok {
			why = fmt.Sprintf("waits for service %s, which does not exist", on.Service)
		}
		d.hold(s, v1.ReasonDependency, why)
		tx.RequeueAfter(old)
		tx.RequeueAfter(doubt)
		return
	}
	if d.want.Attempt > attemptOf(s) {
		d.clearPrepared()
	}
}

// waivesDependency reports whether a user's request lets a task start without a service, which may be nil.
func waivesDependency(t *v1.Task, on v1.Dependency, other *v1.Service, isRequested bool) bool {
	isRestarted := isRequested && t.Spec.RunRequest.Action == v1.RunRestart
	isOwner := on.Service == t.Spec.NamespaceOwner()
	goesFirst := on.Restart && other != nil && !isAtRest(other)
	isGone := isRequested && other == nil && on.Condition == v1.DependsStarted
	needsNoWait := isRestarted && !goesFirst || isGone
	if needsNoWait && !isOwner {
		return true // as in Docker
	}
	// Or a stop would hold up the updates, drains and reboots of others. But a new task may need the work of a migration.
	needsResult := on.Condition == v1.DependsCompleted && t.Status.StartedAt.IsZero()
	return v1.IsStopped(other) && !needsResult
}

// isAtRest reports whether all tasks of a service have ended, and none is asked to start.
func isAtRest(s *v1.Service) bool {
	return s.Status.Completed+s.Status.Exited >= s.Status.Desired && !v1.HasOpenRunRequest(s)
}

// dependencyMet reports whether a service has reached the condition of a dependency.
func (c *Controller) dependencyMet(tx *control.Tx, on v1.Dependency, s *v1.Service, all []*v1.Task, seen []host.State, onlyHere bool) bool {
	if v1.HasOpenRunRequest(s) {
		return false
	}
	if on.Condition == v1.DependsCompleted {
		return completed(s)
	}
	here := false
	for _, t := range all {
		if t.Spec.Service != on.Service || !t.Metadata.Deleted.IsZero() {
			continue
		}
		here = true
		at, ok := slices.BinarySearchFunc(seen, t.Metadata.Name, func(x host.State, name string) int { return strings.Compare(x.Name, name) })
		runs := ok && seen[at].Phase == host.Running
		hasRun := t.Status.Phase == v1.TaskComplete || v1.StaysEnded(t) && !t.Status.StartedAt.IsZero()
		if runs && seen[at].Reason == "" || on.Condition == v1.DependsStarted && (runs || hasRun) {
			return true
		}
	}
	if onlyHere {
		return false
	}
	if v, ok := control.Get[v1.VIP](tx, on.Service); ok && c.reliablyServed(tx, v) {
		return true
	}
	return on.Condition == v1.DependsStarted && !here && startedElsewhere(s)
}

// checkPermissions keeps a task from starting that needs a permission which the cluster does not allow now. It starts when that
// changes.
func (c *Controller) checkPermissions(tx *control.Tx, t *v1.Task, s *host.State, d *decision) {
	if !d.wanted || d.status.Phase.Terminal() {
		return
	}
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return
	}
	field := cluster.Spec.ForbiddenField(&t.Spec.TaskTemplate)
	d.forbidden = field != ""
	if attemptOf(s) > 0 && d.want.Attempt <= s.Attempt { // also while it waits for room before the first attempt: its predecessor would be stopped for it
		return
	}
	if field != "" {
		d.hold(s, v1.ReasonForbidden, "waits until the cluster allows "+field+": warrenctl help devices")
	} else if t.Status.Reason == v1.ReasonForbidden && d.want.Attempt > attemptOf(s) {
		d.clearPrepared()
		if d.status.Reason == v1.ReasonForbidden {
			d.status.Reason, d.status.Message = "", ""
		}
	}
}

// checkDevices keeps a task from starting while another one has the single device that it requests. That one got it as any device of
// its kind, before the scheduler knew which.
func (c *Controller) checkDevices(tx *control.Tx, t *v1.Task, s *host.State, all []*v1.Task, d *decision) {
	if !d.wanted || d.status.Phase.Terminal() || d.want.Attempt <= attemptOf(s) || !t.Spec.HasDevices() {
		return
	}
	n, ok := control.Get[v1.Node](tx, c.Node)
	if !ok {
		return
	}
	var equipped []*v1.Task
	for _, x := range all {
		if x != t && len(x.Status.Devices) > 0 {
			equipped = append(equipped, x)
		}
	}
	if lacks := v1.LacksDevice(n, t, equipped); lacks != nil && lacks.Holder != "" {
		d.hold(s, v1.ReasonDevice, fmt.Sprintf("waits for device %s, which task %s has", lacks.Class, lacks.Holder))
		tx.RequeueAfter(pollInterval)
		return
	}
	if d.clearPrepared(); d.status.Reason == v1.ReasonDevice {
		d.status.Reason, d.status.Message = "", ""
	}
}

// devicesOf returns the devices of all containers of a task.
func devicesOf(t *v1.Task, s *host.State, seen []host.State) (all []string) {
	if !t.Spec.HasDevices() {
		return nil
	}
	if s != nil {
		all = append(all, s.Devices...)
	}
	for _, other := range containerStates(t, seen) {
		all = append(all, other.Devices...)
	}
	return all
}

// waitForRoom keeps a new task from starting while its predecessor is on the node and there is no room for both. Until then only its
// image is pulled. The leader stops the predecessor.
func (c *Controller) waitForRoom(tx *control.Tx, t *v1.Task, all []*v1.Task, s *host.State, d *decision) {
	switch {
	case !d.wanted || d.status.Phase.Terminal() || s != nil && s.Attempt > 0:
	case c.mustWait(tx, t, all):
		d.want.Attempt = 0
	default:
		d.want.Attempt = max(d.want.Attempt, d.status.Restarts+1)
		d.want.ImageDigest = cmp.Or(d.want.ImageDigest, d.status.ImageDigest) // it runs the image that was pulled
	}
}

// mustWait reports whether a task has to wait for its predecessor, because there is no room, or because there must never be two.
func (c *Controller) mustWait(tx *control.Tx, t *v1.Task, all []*v1.Task) bool {
	older := slices.ContainsFunc(all, func(x *v1.Task) bool { return precedes(x, t) })
	n, ok := control.Get[v1.Node](tx, c.Node)
	if !older || !ok {
		return false
	}
	if t.Metadata.Annotations[v1.AnnotationFollowsOn] != "" || c.followsNonListener(t, all) {
		return true
	}
	free, want := n.Status.Capacity, t.Spec.Resources.Reservations
	for _, x := range all {
		if !x.Status.Phase.Terminal() {
			free = free.Minus(x.Spec.Resources.Reservations)
		}
	}
	return v1.LacksDevice(n, t, all) != nil || !want.FitsInto(free.Plus(want))
}

// addSources adds the delivered Secrets and Configs to a task. While any is missing there is no further attempt; only the image is
// pulled.
func (d *decision) addSources(t *v1.Task, s *host.State, delivered []*v1.Delivery) {
	if !d.wanted || len(t.Spec.Sources) == 0 {
		return
	}
	var missing []string
	for _, source := range t.Spec.Sources {
		if got := v1.TaskDelivery(t, source, delivered); got != nil {
			d.want.Sources = append(d.want.Sources, host.Source{Source: got.Spec.Source, Sealed: got.Spec.Sealed})
		} else {
			missing = append(missing, strings.ToLower(source.Kind)+" "+source.Name)
		}
	}
	attempt := attemptOf(s)
	if d.want.Attempt > attempt {
		d.clearPrepared()
	}
	if len(missing) == 0 || d.status.Phase.Terminal() || attempt > 0 && d.want.Attempt <= attempt {
		return
	}
	if d.want.Attempt = attempt; lacksImage(d.status.Reason) {
		return
	}
	d.status.Reason = v1.ReasonUndelivered
	d.status.Message = fmt.Sprintf("waits for %s, which no manager has delivered to this node yet", strings.Join(missing, " and "))
}

// checkWriter keeps a task from starting until the leader has made it the only writer of its remote volumes. Meanwhile its image is
// pulled, and the reconciler stops its predecessor.
func (d *decision) checkWriter(t *v1.Task, s *host.State) {
	names := t.Spec.ExclusiveVolumes()
	if !d.wanted || len(names) == 0 || v1.MayWrite(t) || d.status.Phase.Terminal() || attemptOf(s) > 0 && d.want.Attempt <= attemptOf(s) {
		return
	}
	d.want.Attempt = attemptOf(s)
	if d.after = trigger.Sooner(d.after, writerPollInterval); d.status.Reason == v1.ReasonPrepared {
		d.status.Message = fmt.Sprintf("waits until no other task writes volume %s", strings.Join(names, " or "))
	}
}

// writerPollInterval is how often to check whether a task may write.
const writerPollInterval = time.Second
