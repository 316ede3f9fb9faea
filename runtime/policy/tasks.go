package policy

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// UpdateOptions returns how the tasks of a service are updated. Tasks that must not overlap are replaced one by one even
// with BlueGreen, which would stop all of them at once.
func UpdateOptions(svc *v1.Service, tasks []*v1.Task) v1.Update {
	how := svc.Spec.EffectiveUpdate()
	keepsApart := func(t *v1.Task) bool { return v1.WhyStopsFirst(svc, t, &svc.Spec.TaskTemplate) != "" }
	if how.Strategy == v1.BlueGreen && slices.ContainsFunc(tasks, keepsApart) {
		how.Strategy = v1.Rolling
	}
	return how
}

// IsCurrent reports whether a task has the template that its service runs now, and is not being deleted.
func IsCurrent(svc *v1.Service, t *v1.Task) bool {
	own := t.Metadata.Owner.UID == svc.Metadata.UID
	return own && t.Metadata.Deleted.IsZero() && t.Spec.TemplateHash == svc.Status.Image.Template
}

// IsHeldBack reports whether the tasks of a template get no connections, because a blue-green update has chosen another
// one to serve. That choice counts only while hasReady finds a ready task of it, on a node that is not down.
func IsHeldBack(template, serving string, hasReady func(template string) bool) bool {
	return serving != "" && template != serving && hasReady(serving)
}

// IsScaledToZero reports whether a service is to have no tasks.
func IsScaledToZero(svc *v1.Service) bool { return svc.Spec.Replicas != nil && *svc.Spec.Replicas == 0 }

// IsTurnedOff reports whether a service is to run no process, because it is stopped or scaled to zero.
func IsTurnedOff(svc *v1.Service) bool { return IsScaledToZero(svc) || v1.IsStopped(svc) }

// IsOnProbation reports whether the probation of a service runs. That of a service that is turned off waits for its start.
func IsOnProbation(svc *v1.Service) bool {
	return svc.Status.Rollout != nil && svc.Status.Rollout.Probation && !IsTurnedOff(svc)
}

// AwaitsTurn reports whether a task may lack only what another one has: room, a port, a device or storage.
func AwaitsTurn(t *v1.Task) bool {
	if t.Spec.Node == "" {
		return len(t.Status.Pending) > 0
	}
	return t.Status.Reason == v1.ReasonPrepared || t.Status.Reason == v1.ReasonDevice
}

// AnnotationReturnsTo on a Task is the node on which its predecessor has saved uploaded files as it stopped.
const AnnotationReturnsTo = "warren.io/returns-to"

// ReturnsTo reports whether a task runs on a node in spite of a cordon, a constraint or a gentle drain. Its replica
// would have stayed there if the changed files had been known in time.
func ReturnsTo(t *v1.Task, n *v1.Node) bool {
	return n != nil && t.Metadata.Annotations[AnnotationReturnsTo] == n.Metadata.Name && n.Spec.Drain != v1.DrainForce
}

// Conditions of a service that is a migration. They are absent unless they are true.
const (
	ConditionMigrating   = "Migrating"   // its tasks wait for the end of an earlier migration
	ConditionInterrupted = "Interrupted" // a run was cut short, and none has completed since
)

// IsMigration reports whether services wait for the completion of a task, or did.
func IsMigration(t *v1.Task) bool { return t.Metadata.Annotations[v1.AnnotationAwaitedBy] != "" }

// IsMigrating reports whether a task is a migration at work that nobody has told to stop. It is left to finish.
func IsMigrating(t *v1.Task) bool {
	st := &t.Status
	hasToStop := !t.Metadata.Deleted.IsZero() || StopOf(t) != ""
	if !IsMigration(t) || hasToStop || st.Phase.Terminal() {
		return false
	}
	isStarting := st.Phase == v1.TaskStarting && st.Reason == "" // the report of its process may be on its way
	return st.PID != 0 || isStarting
}

// IsOneShot reports whether others wait for the completion of a service, as for a migration.
func IsOneShot(svc *v1.Service) bool {
	return v1.HasToComplete(svc) || svc.Status.Conditions.Find(v1.ConditionAvailable).Reason == "AllCompleted"
}

// IsServer reports whether clients connect to a service, which may be nil, so that it must not end.
func IsServer(svc *v1.Service) bool {
	if svc == nil || IsOneShot(svc) {
		return false
	}
	checked := svc.Spec.Readiness != nil && !svc.Spec.Readiness.Image // a one-shot may share the image of a server
	return checked || len(svc.Spec.Ports)+len(svc.Spec.NodePorts) > 0
}

// IsGivenUp reports whether a task of a service should run, and never will again.
func IsGivenUp(svc *v1.Service, t *v1.Task) bool {
	if v1.IsStopped(svc) || v1.IsToResume(svc, t) {
		return false
	}
	if t.Status.Phase == v1.TaskComplete {
		return IsServer(svc)
	}
	// Once the platforms of the image are known, the task is replaced on a node that has one of them.
	fitsElsewhere := t.Status.Reason == v1.ReasonPlatformMismatch && len(t.Spec.Platforms) == 0
	return t.Status.Phase.Terminal() && !fitsElsewhere
}

// StopOf returns why a task has to end, although it is not deleted, or "".
func StopOf(t *v1.Task) string {
	if t.Spec.RunRequest.Action == v1.RunStop {
		return v1.StopRequested
	}
	return t.Spec.Stop
}

// TakesRoom reports whether a task needs its reservations on a node: it has not ended, or is about to start again.
func TakesRoom(t *v1.Task) bool {
	return t.Spec.Node != "" && (!t.Status.Phase.Terminal() || v1.AwaitsAttempt(t))
}

// IsRetried reports whether a task of a service is replaced after it has failed.
func IsRetried(t *v1.Task) bool {
	return t.Spec.Restart.Policy != v1.RestartNever && StopOf(t) == "" && !v1.StaysEnded(t)
}

// ReasonExited is the exit reason of a process that has ended by itself.
const ReasonExited = "Exited"

// ExitedCleanly reports whether the last process of a task has ended by itself, with code 0.
func ExitedCleanly(t *v1.Task) bool {
	st := &t.Status
	return st.ExitReason == ReasonExited && st.ExitCode != nil && *st.ExitCode == 0
}

// awaitsRestart reports whether the process of a task has exited with code 0, and the next has not started yet.
func awaitsRestart(t *v1.Task) bool {
	return ExitedCleanly(t) && t.Status.Reason == ReasonExited && !t.Status.Phase.Terminal()
}

// shortestInterval is the restart.delay from which a task is taken to work in rounds, however short these are.
const shortestInterval = 10 * time.Second

// ShortestRun is how long a process has to run before an exit with code 0 is taken for the end of its work.
func ShortestRun(svc *v1.Service, t *v1.Task) time.Duration {
	switch restart := t.Spec.Restart; {
	case IsServer(svc):
		return min(time.Duration(*restart.Window), 30*time.Second)
	case time.Duration(*restart.Delay) >= shortestInterval:
		return 0
	}
	return time.Second
}

// ExitedEarly reports whether a task waits for its restart after it has exited with code 0 right at its start. Nodes
// do not count that as a failure.
func ExitedEarly(svc *v1.Service, t *v1.Task) bool {
	return awaitsRestart(t) && t.Status.FinishedAt.Sub(t.Status.StartedAt) < ShortestRun(svc, t)
}

// IsBetweenRounds reports whether a task that works in rounds has completed one, and waits for the next.
func IsBetweenRounds(svc *v1.Service, t *v1.Task) bool {
	return awaitsRestart(t) && !IsServer(svc) && !ExitedEarly(svc, t)
}

// IsEvicted reports whether a task is held back for what it has taken from its neighbours, or just has been. Its node
// may be nil.
func IsEvicted(n *v1.Node, t *v1.Task) bool {
	st := &t.Status
	if st.ExitReason != v1.ReasonEvicted && st.ExitReason != "OOMKilled" {
		return false
	}
	isOwn := func(s v1.Shortage) bool { return s.Acute && s.Task == t.Metadata.Name }
	return slices.ContainsFunc(v1.ShortagesOf(n), isOwn) || st.ExitReason == v1.ReasonEvicted && st.PID == 0
}

// IsPreempted reports whether a task is down because another has taken what it had.
func IsPreempted(t *v1.Task) bool {
	return t.Status.Reason == v1.ReasonPreempted && !t.Status.Ready && StopOf(t) == "" // else its job has replaced it
}

// LacksRoom reports whether a task waits for an image that does not fit on the disk of its node.
func LacksRoom(t *v1.Task) bool {
	return t.Status.Reason == v1.ReasonImagePull && t.Status.RoomNeeded > 0
}
