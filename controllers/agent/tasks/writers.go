package tasks

import (
	"cmp"
	"fmt"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

// waitForWriters keeps a task from starting while a departing one can still write its storage, whatever the two are
// called. The tasks of one service are left to its update order. A task that has run beside the other may restart.
func (d *decision) waitForWriters(t *v1.Task, s *host.State, all []*v1.Task, running processes) {
	starts := d.wanted && attemptOf(s) == 0 && d.want.Attempt > 0
	if !starts || !t.Spec.WritesStorage() {
		return
	}
	writesData := t.Spec.CommonStorage(&t.Spec.TaskTemplate, true) != nil
	if running.stray != "" && writesData {
		// Not as prepared: a stray may stay, and the predecessor must not be stopped for a task that cannot start.
		d.hold(s, v1.ReasonUndelivered, strayMessage(running.stray, "the same files"))
		return
	}
	for _, old := range all {
		departs := !old.Metadata.Deleted.IsZero() || policy.StopOf(old) != "" || old.Status.Phase.Terminal()
		sameOwner := old.Spec.Service == t.Spec.Service && old.Metadata.Owner.UID == t.Metadata.Owner.UID
		if !departs || sameOwner || !running.of[old.Metadata.Name] {
			continue
		}
		if m := t.Spec.CommonStorage(&old.Spec.TaskTemplate, true); m != nil {
			d.awaitStop(fmt.Sprintf("waits until %s has stopped, which writes %s", old.Metadata.Name,
				cmp.Or(m.HostPath, "volume "+m.Volume)))
			return
		}
	}
}

// awaitStop only pulls the image. The task is not reported as prepared before that is done, or its predecessor would
// be stopped for an image that may never come.
func (d *decision) awaitStop(message string) {
	d.want.Attempt = 0
	if d.status.Reason == v1.ReasonPrepared {
		d.status.Message = message
	}
}

// strayMessage is about a container without a task: that was deleted before this node could report that it runs, or a
// recovery does not know it.
func strayMessage(container, storage string) string {
	return fmt.Sprintf("waits until container %s has stopped: the cluster knows no task for it, so it may write %s; "+
		"one that a recovery left is stopped by: warren stop, warren recover --stop-unknown, warren run", container, storage)
}

// hostDataOf returns the host paths at which a task expects data. One that has run expects its own: the cluster may
// have been recovered on another machine since.
func hostDataOf(t *v1.Task) []string {
	hasHome := t.Spec.Slot > 0 && t.Spec.Job == ""
	if hasHome && t.Status.Phase == v1.TaskRunning {
		return t.Spec.DataPaths()
	}
	return t.Spec.HostData
}
