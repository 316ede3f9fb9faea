package health

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// namespaceLost is the exit reason of a task that has ended with the one whose IPC or PID namespace it shares.
const namespaceLost = "NamespaceLost"

// A service keeps restarting if its tasks have been restarted ManyRestarts times within restartPeriod.
const (
	ManyRestarts  = 3
	restartPeriod = 5 * time.Minute
)

// assessCrashes says whether a task of a service keeps crashing, as its node reports. Unlike a few failures in a row at
// a start, that is posted.
func (v *Input) assessCrashes(tasks []*v1.Task) Assessment {
	for _, t := range tasks {
		if keepsCrashing(t) && !v.IsLost(t) {
			a := assessed(Degraded, policy.ReasonCrashing, "%s %s", t.Metadata.Name, t.Status.Warning.Message)
			return a.because(t.Key()).in(v1.TopicService)
		}
	}
	return Assessment{}
}

func keepsCrashing(t *v1.Task) bool { return t.Status.Warning.Reason == policy.ReasonCrashing }

// MostRestarted returns the task with the most recent restarts, and the number of those of all tasks.
func (v *Input) MostRestarted(tasks []*v1.Task) (worst *v1.Task, total int) {
	most := 0
	for _, t := range tasks {
		n := v.recentRestarts(t)
		if total += n; n > most {
			worst, most = t, n
		}
	}
	return worst, total
}

// recentRestarts returns how often a running task has at least been restarted lately. Its status has the time of the last restart only,
// and forgets failures as soon as a process has run for some seconds.
func (v *Input) recentRestarts(t *v1.Task) int {
	st, restarts := &t.Status, v1.UnrequestedRestarts(t)
	recent := func(at time.Time) bool { return v.Now.Sub(at) < restartPeriod }
	switch {
	case keepsCrashing(t):
		return max(st.Failures, ManyRestarts)
	case restarts == 0 || st.Phase != v1.TaskRunning || !recent(st.StartedAt):
		return 0
	case st.ExitReason == lost, st.ExitReason == v1.ReasonPreempted, st.ExitReason == namespaceLost:
		// A reboot or a neighbour is not the task's fault.
		return st.Failures
	case v.Now.Sub(t.Metadata.Created) < time.Duration(restarts)*restartPeriod/ManyRestarts: // as often for all of its life
		return restarts
	}
	for _, e := range v.EventsAbout(t.Key()) {
		if e.Spec.Reason == v1.ReasonCrashLoop && recent(e.Status.Last) {
			return max(st.Failures, ManyRestarts)
		}
	}
	return max(st.Failures, 1)
}
