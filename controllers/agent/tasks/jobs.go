package tasks

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

var stopMessages = map[string]string{
	v1.StopRequested:              "a user has asked for that",
	v1.StopSuspended:              "its job was suspended",
	v1.StopSurplus:                "its job needs fewer tasks",
	v1.StopDrained:                "its node is drained",
	v1.StopDiskFault:              "its node cannot start it",
	v1.StopDisplaced:              "one of its volumes is moved or restored, or a service needs it back",
	v1.ReasonPreempted:            "a task with a higher priority needs its room",
	v1.ReasonJobDeadlineExceeded:  "its job has exceeded activeDeadlineSeconds",
	v1.ReasonBackoffLimitExceeded: "its job has exceeded backoffLimit",
	stopTargetEnded:               "the task that it debugs does not run",
	stopTargetRefused:             "the task that it debugs differs in hostPID or hostNetwork, or is a debugger itself",
}

// stop ends a task with spec.stop once its process is gone. It never counts as a success: many programs exit with 0 at the stop signal.
func (d *decision) stop(t *v1.Task, s *host.State, now time.Time) {
	st := &d.status
	if st.Ready, st.Reason = false, v1.ReasonStopping; s != nil {
		d.start(t, s.Attempt, s.Failures)
		st.StartedAt, st.Restarts = cmp.Or(s.StartedAt, st.StartedAt), max(s.Attempt-1, st.Restarts)
	}
	if !hasEnded(s) {
		return
	}
	if st.PID = 0; s != nil && s.Phase == host.Exited {
		code := s.ExitCode
		st.ExitCode, st.ExitReason = &code, s.Reason
	}
	why := policy.StopOf(t)
	d.end(v1.TaskFailed, why, "stopped: "+cmp.Or(stopMessages[why], why), now)
	d.event.Warning = why != v1.StopRequested
}

// endedByItself reports whether a task has its result before it is stopped, as on a node that was cut off meanwhile. Without that result
// its job would run it again.
func endedByItself(t *v1.Task, s *host.State) bool {
	if s == nil || s.Phase != host.Exited || s.Reason != host.ReasonExited {
		return false
	}
	restart := t.Spec.Restart.Policy
	return restart == v1.RestartNever || restart == v1.RestartOnFailure && s.ExitCode == 0
}

// hasEnded reports whether a container has no process, and is not about to get one.
func hasEnded(s *host.State) bool {
	return s == nil || s.Phase == host.Exited || s.Phase == host.Failed || s.Phase == host.Rejected
}

// endJobTask returns the containers of a job's task that has ended or has to. They stay for their logs, also after the machine was off,
// and hold nothing else. For other tasks it returns own.
func (d *decision) endJobTask(t *v1.Task, s *host.State, seen []host.State, own []host.Task) []host.Task {
	terminal := d.status.Phase.Terminal()
	if t.Spec.Job == "" || !t.Metadata.Deleted.IsZero() || !terminal && t.Spec.Stop == "" {
		return own
	}
	others := containerStates(t, seen)
	if !terminal { // sidecars stop after the task, and nothing starts any more
		d.status.Reason, d.status.Message = v1.ReasonStopping, ""
		for i := range own {
			at := slices.IndexFunc(others, func(x host.State) bool { return x.Name == own[i].Name })
			if own[i].Ended = at < 0 || others[at].Phase != host.Running; !own[i].Ended {
				own[i].Attempt = others[at].Attempt
			}
		}
		return own
	}
	d.status.Address, d.status.Devices, d.status.Ready, d.status.PID = "", nil, false, 0
	task := host.Task{Name: t.Metadata.Name, UID: t.Metadata.UID, Service: t.Spec.Service, Slot: t.Spec.Slot, Attempt: attemptOf(s), Ended: true,
		Template: v1.TaskTemplate{Image: t.Spec.Image}, ImageDigest: d.status.ImageDigest}
	all := []host.Task{task}
	for _, c := range slices.Concat(t.Spec.InitContainers, t.Spec.Sidecars) {
		x := task
		x.Name, x.Within = v1.ContainerName(task.Name, c.Name), task.Name
		all = append(all, x)
	}
	return all
}

// serviceOf returns the service of a task. For the task of a job it makes one with the same networks and dependencies.
func serviceOf(tx *control.Tx, t *v1.Task) (*v1.Service, bool) {
	if t.Spec.Job == "" {
		return control.Get[v1.Service](tx, t.Spec.Service)
	}
	svc := meta.New[v1.Service](t.Spec.Service)
	svc.Spec.Networks = t.Spec.Networks
	svc.Spec.DependsOn, svc.Spec.Priority = t.Spec.DependsOn, t.Spec.Priority
	svc.Spec.Eviction = t.Spec.Eviction
	return svc, true
}
