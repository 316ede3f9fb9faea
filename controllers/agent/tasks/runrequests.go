package tasks

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

// owesAttempt reports whether the host has yet to begin the attempt that a request asks for. Without a container, only
// the status knows how far the task has come.
func owesAttempt(t *v1.Task, s *host.State) bool {
	if attemptOf(s) == 0 {
		return v1.AwaitsAttempt(t)
	}
	return policy.StopOf(t) == "" && s.Attempt < t.Spec.RunRequest.Attempt
}

// startOnRequest begins the attempt that a request asks for, whatever has become of the last one.
func (d *decision) startOnRequest(t *v1.Task, s *host.State, now time.Time) {
	if st := &d.status; hasEnded(s) {
		st.Ready, st.PID, st.Failures, st.Reason, st.Message = false, 0, 0, "", ""
	} else {
		d.observe(t, s, now)
	}
	d.start(t, t.Spec.RunRequest.Attempt, 0)
	d.want.StopGrace = requestedGrace(t)
}

// reportRestart reports that a process gets its signal for a request, unless something holds its next attempt back.
func (d *decision) reportRestart(t *v1.Task, s *host.State) {
	if owesAttempt(t, s) && s != nil && s.PID != 0 && d.want.Attempt > s.Attempt {
		d.status.Ready, d.status.Reason, d.status.Message = false, v1.ReasonStopping, ""
	}
}

func requestedGrace(t *v1.Task) *time.Duration {
	return (*time.Duration)(t.Spec.RunRequest.GracePeriod)
}

// rest ends the container of a service's task that is stopped or has ended, and keeps it for a later start. A shutdown
// removes containers, and their files stay only for a task that is still wanted.
func (d *decision) rest(t *v1.Task, s *host.State) {
	isStopped := policy.StopOf(t) != "" && t.Spec.Job == ""
	if !t.Metadata.Deleted.IsZero() || !isStopped && !v1.StaysEnded(t) {
		return
	}
	if !d.wanted {
		d.start(t, 0, 0)
	}
	d.want.Attempt = attemptOf(s)
	d.want.Ended, d.want.MayResume, d.want.StopGrace = true, true, requestedGrace(t)
}

// resume takes a task out of its terminal phase if a request starts it again. It starts with the next run, when all that
// a start needs sees it as a task that is to run.
func (d *decision) resume(t *v1.Task, s *host.State) {
	if !t.Status.Phase.Terminal() || !v1.AwaitsAttempt(t) || !t.Metadata.Deleted.IsZero() {
		return
	}
	st := &d.status
	st.Phase, st.Failures, st.Reason, st.Message = v1.TaskRunning, 0, "", ""
	if st.StartedAt.IsZero() {
		st.Phase = v1.TaskPreparing
	}
	if s == nil || !s.Address.IsValid() { // another task may have it by now
		st.Address = ""
	}
}

// hasFailedItself reports whether a process has ended through no fault of its node, or of another task.
func hasFailedItself(s *host.State) bool {
	isOwnEnd := s.Reason == host.ReasonExited && s.ExitCode != 0 || s.Reason == host.ReasonOOMKilled
	return s.Phase == host.Exited && isOwnEnd
}
