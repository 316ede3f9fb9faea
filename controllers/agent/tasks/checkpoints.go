package tasks

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/internal/taskdata"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

// beginCheckpoints tells the checkpoints what the tasks do. given has their stored templates, and all those that should run.
func (c *Controller) beginCheckpoints(tx *control.Tx, given, all []*v1.Task, seen []host.State, running processes) taskdata.Gate {
	if c.Checkpoints == nil {
		return nil
	}
	var writers []taskdata.Task
	for i, t := range all {
		if !t.Spec.WritesStorage() {
			continue
		}
		s := stateOf(t, seen)
		if s == nil || !s.Earlier {
			t = given[i]
		}
		writers = append(writers, taskdata.Task{Task: t, State: s, HasBegun: hasBegun(t, s, seen), IsRunning: running.of[t.Metadata.Name]})
	}
	return c.Checkpoints.Begin(tx, writers)
}

// hasBegun reports whether a container of a task has been let start.
func hasBegun(t *v1.Task, s *host.State, seen []host.State) bool {
	hasAttempt := func(other host.State) bool { return other.Attempt > 0 }
	return attemptOf(s) > 0 || !t.Status.StartedAt.IsZero() || slices.ContainsFunc(containerStates(t, seen), hasAttempt)
}

// awaitCheckpoint keeps a task from starting until its data is saved or restored. It comes after all other reasons to
// wait, so that nothing is written between the snapshot and the start.
func (d *decision) awaitCheckpoint(gate taskdata.Gate, t *v1.Task, s *host.State, seen []host.State) {
	isOver := !d.wanted || d.status.Phase.Terminal() || policy.StopOf(t) != ""
	if gate == nil || isOver {
		return
	}
	starts := d.want.Attempt > attemptOf(s)
	goesBack := d.want.Earlier && attemptOf(s) > 0 && !s.Earlier
	if (starts || attemptOf(s) == 0) && !d.want.Earlier {
		if why := gate.Unmigrated(t); why != "" {
			d.hold(s, v1.ReasonDependency, why)
			return
		}
	}
	if !goesBack && hasBegun(t, s, seen) || !gate.Concerns(t) {
		return
	}
	hasImage := goesBack || s != nil && s.Reason == v1.ReasonPrepared
	digest := t.Spec.ImageDigest
	if hasImage && !goesBack {
		digest = cmp.Or(s.ImageDigest, digest)
	}
	switch {
	case !hasImage: // its digest tells whether it is new
		d.want.Attempt = 0
	case starts:
		d.awaitAdmission(gate, t, s, digest, goesBack)
	case d.status.Reason == v1.ReasonPrepared && !gate.IsPrepared(t, digest) && t.Status.Reason != v1.ReasonPrepared:
		d.clearPrepared() // or its predecessor would be stopped
	}
}

func (d *decision) awaitAdmission(gate taskdata.Gate, t *v1.Task, s *host.State, digest string, goesBack bool) {
	ok, problem := gate.Admits(t, digest, goesBack)
	if t.Status.Reason != v1.ReasonPrepared || gate.IsSlow(t) { // like a pull, the copy counts toward no deadline
		d.clearPrepared()
	}
	switch {
	case ok:
	case problem != "":
		d.hold(s, v1.ReasonUndelivered, "waits for its data from before the update: "+problem)
	default:
		d.want.Attempt = attemptOf(s)
	}
}
