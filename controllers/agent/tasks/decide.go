package tasks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/composename"
)

// crashLoop is the number of failures in a row after which a task is in a crash loop.
const crashLoop = 3

// decision is what happens next to a task.
type decision struct {
	want      host.Task
	wanted    bool // false: nothing of it should exist on this node
	forbidden bool // the cluster does not allow it now
	status    v1.TaskStatus
	gone      bool // it is being deleted, and nothing is left of it
	after     time.Duration
	event     control.Event
	// nodeLabels is set only for a task with templates in its variables.
	nodeLabels map[string]string
}

// decide decides about a task. s is its state on the host, or nil.
func decide(t *v1.Task, s *host.State, now time.Time) (d decision) {
	d.status = t.Status // fields are replaced, never modified in place
	switch {
	case !t.Metadata.Deleted.IsZero():
		d.gone = s == nil
		d.status.Ready, d.status.Reason = false, v1.ReasonStopping
	case d.status.Phase.Terminal():
		d.keep(t, s)
	case policy.StopOf(t) != "" && !endedByItself(t, s):
		d.stop(t, s, now)
	case owesAttempt(t, s):
		d.startOnRequest(t, s, now)
	case s == nil && t.Spec.Job != "" && !t.Status.StartedAt.IsZero(): // only its job decides about another run
		d.status.Ready, d.status.PID = false, 0
		d.end(v1.TaskFailed, host.ReasonLost, "lost with its container, and its result is unknown", now)
	case s == nil && t.Status.PID != 0 && t.Metadata.Annotations[v1.AnnotationAwaitedBy] != "": // a shutdown removes containers
		d.loseMigration(t, now)
	case s == nil:
		d.start(t, d.status.Restarts+1, d.status.Failures)
		d.setPhase(v1.TaskPreparing)
		d.status.Ready, d.status.PID = false, 0
	default:
		d.observe(t, retryable(t, s), now)
	}
	return d
}

// loseMigration handles a migration whose container has gone while it was at work, like one that a power cut has ended.
func (d *decision) loseMigration(t *v1.Task, now time.Time) {
	st := &d.status
	st.Ready, st.PID, st.ExitCode, st.ExitReason = false, 0, nil, host.ReasonLost
	if t.Spec.Restart.Policy == v1.RestartNever {
		d.end(v1.TaskFailed, host.ReasonLost, "lost with its container, and its result is unknown", now)
		return
	}
	d.start(t, st.Restarts+1, st.Failures)
}

// keep keeps an ended task, so that people can look at it. Only resume starts one again.
func (d *decision) keep(t *v1.Task, s *host.State) {
	d.status.Ready = false
	if s != nil {
		d.start(t, s.Attempt, s.Failures)
	}
}

// start requests an attempt. All attempts use the same image digest.
func (d *decision) start(t *v1.Task, attempt, failures int) {
	d.wanted = true
	d.want = host.Task{
		Name: t.Metadata.Name, UID: t.Metadata.UID, Service: t.Spec.Service, Slot: t.Spec.Slot, Attempt: attempt, Failures: failures,
		Template: t.Spec.TaskTemplate, ImageDigest: cmp.Or(t.Spec.ImageDigest, d.status.ImageDigest), Labels: t.Metadata.Labels,
		PullPolicy: v1.PullPolicyOf(&t.Metadata, ""), LastDigest: v1.PinnedIn(t, v1.AnnotationLastImages).Digest(t.Spec.Image),
	}
	d.want.Template.Devices = v1.EffectiveDevices(t, t.Spec.Devices)
	d.want.KeepFiles = t.Metadata.Annotations[v1.AnnotationCompose] != ""
	d.want.Healthcheck, d.want.MustFinish = healthcheckOf(t), policy.MustFinish(t)
	if t.Spec.DockerSocket != "" {
		d.want.DockerID = composename.ContainerID(t)
	}
}

// healthcheckOf returns how a task uses the HEALTHCHECK of its image, or nil if it does not.
func healthcheckOf(t *v1.Task) *v1.Readiness {
	if policy.AwaitsImageCheck(t) {
		return t.Spec.Readiness
	}
	text, check := t.Metadata.Annotations[v1.AnnotationHealthcheck], new(v1.Readiness)
	if text == "" || json.Unmarshal([]byte(text), check) != nil || !check.Image {
		return nil
	}
	return check
}

var phaseOrder = map[v1.TaskPhase]int{
	"": 0, v1.TaskPending: 0, v1.TaskPreparing: 1, v1.TaskStarting: 2, v1.TaskRunning: 3,
	v1.TaskComplete: 4, v1.TaskFailed: 4, v1.TaskRejected: 4,
}

// setPhase sets the phase, unless that would be a step back: a restart does not change it.
func (d *decision) setPhase(p v1.TaskPhase) {
	if phaseOrder[p] > phaseOrder[d.status.Phase] {
		d.status.Phase = p
	}
}

// observe copies the state on the host to the status, and decides what comes next.
func (d *decision) observe(t *v1.Task, s *host.State, now time.Time) {
	d.start(t, s.Attempt, s.Failures)
	st := &d.status
	st.Failures, st.Ready = s.Failures, false
	if hasMissedEnd(t, s) { // an earlier exit must not pass for the cause of this restart
		st.ExitCode, st.ExitReason = nil, ""
	}
	if s.Attempt > 0 { // while a task that has lost its container is held, only its status has the count
		st.Restarts = s.Attempt - 1
	}
	if !retrying(s) {
		st.Reason, st.Message = s.Reason, s.Message
	}
	if s.ImageDigest != "" {
		st.ImageDigest, st.Platforms = s.ImageDigest, s.Platforms
	}
	st.ImageFallback = cmp.Or(st.ImageFallback, s.ImageFallback)
	st.ChangedFiles = st.ChangedFiles || s.ChangedFiles
	if s.Unmounted != nil && !s.Earlier {
		st.Unmounted = s.Unmounted
	}
	if st.PID = 0; s.Address.IsValid() {
		st.Address = s.Address.String()
	}
	switch s.Phase {
	case host.Pulling:
		d.setPhase(v1.TaskPreparing)
		d.pulling(t, s)
	case host.Creating:
		d.setPhase(v1.TaskStarting)
	case host.Running:
		d.running(t, s, now)
	case host.Exited, host.Failed:
		d.ended(t, s, now)
	case host.Rejected:
		if s.ExitCode != 0 && st.ExitCode == nil { // its command cannot be run
			st.ExitCode = new(s.ExitCode)
		}
		d.end(v1.TaskRejected, s.Reason, s.Message, now)
	case host.Stopping: // a new attempt is on its way
	}
}

// retryable returns the state of a container, which may be nil, with a rejection turned into a failure if its task has
// run before. The spec is the same, so the node has changed, and may change back: a host path may be allowed again.
func retryable(t *v1.Task, s *host.State) *host.State {
	isRefused := s != nil && s.Phase == host.Rejected && s.Reason == host.ReasonInvalidSpec
	if !isRefused || t.Status.Phase != v1.TaskRunning {
		return s
	}
	failed := *s
	failed.Phase, failed.Reason = host.Failed, host.ReasonStartFailed
	return &failed
}

// hasMissedEnd reports whether the host has begun another attempt although the status still shows the previous process.
// The report of its end is lost if the managers have no majority at that time.
func hasMissedEnd(t *v1.Task, s *host.State) bool {
	return t.Status.PID != 0 && s.Attempt-1 > t.Status.Restarts
}

// pulling reports why an image cannot be pulled, even during the next attempt: without a network that is most of the time. Progress is
// only available from the host, not from the store.
func (d *decision) pulling(t *v1.Task, s *host.State) {
	before := ""
	if t.Status.Phase == v1.TaskPreparing && (t.Status.Reason == "" || t.Status.Reason == v1.ReasonImagePull) {
		before = t.Status.Message
	}
	switch {
	case s.Reason == "":
		d.status.Message = before
	case s.Reason == v1.ReasonImagePull && before == "": // only one event, when it begins
		d.event = control.Event{Warning: true, Reason: s.Reason, Message: s.Message}
	}
}

// retrying reports whether another attempt is on its way. The result of the last one stays in the status until the result of this one
// is known.
func retrying(s *host.State) bool {
	return s.Attempt > 1 && (s.Phase == host.Pulling || s.Phase == host.Creating) && s.Reason == "" && s.Message == ""
}

// clockSet is the change of a process's start time that means that the clock was set. After a restart of warren the time is the kernel's, which is when
// the process was made: on a busy machine some seconds before it was let run.
const clockSet = time.Minute

func (d *decision) running(t *v1.Task, s *host.State, now time.Time) {
	d.setPhase(v1.TaskRunning)
	st := &d.status
	d.setReady(t, s)
	if st.PID = s.PID; !sameProcess(t, s) || s.StartedAt.Sub(st.StartedAt).Abs() > clockSet {
		st.StartedAt = s.StartedAt
	}
	if s.Failures == 0 {
		return
	}
	window := time.Duration(*t.Spec.Restart.Window)
	if left := window - now.Sub(s.StartedAt); left > 0 {
		d.after = left
	} else {
		st.Failures = 0
	}
}

// ended decides whether and when a process that ended or could not be started is restarted.
func (d *decision) ended(t *v1.Task, s *host.State, now time.Time) {
	st, r := &d.status, t.Spec.Restart
	st.StartedAt, st.FinishedAt = s.StartedAt, s.ExitedAt
	if s.Phase == host.Exited {
		code := s.ExitCode
		st.ExitCode, st.ExitReason = &code, s.Reason
	}
	if s.Reason == host.ReasonNamespaceLost { // whatever its policy, as when its owner is replaced
		d.restart(t, s, countFailures(t, s, true), now)
		return
	}
	lost := s.Reason == host.ReasonLost || s.Reason == host.ReasonRenumbered
	failed := s.Phase == host.Failed || s.ExitCode != 0 || s.OOMKilled || lost || s.Reason == host.ReasonDiskLimit || s.Reason == host.ReasonUnhealthy ||
		s.Reason == host.ReasonStopped || endedInShortage(s)
	switch {
	case r.Policy == v1.RestartNever && failed, v1.RunsOnce(t) && hasFailedItself(s):
		d.end(v1.TaskFailed, s.Reason, describe(s), s.ExitedAt)
		return
	case !failed && r.Policy != v1.RestartAlways:
		d.end(v1.TaskComplete, "Completed", "", s.ExitedAt)
		return
	}
	failures := 0 // success is no failure, and ends a row of failures
	if failed {
		failures = countFailures(t, s, lost)
	}
	if r.MaxAttempts > 0 && failures > r.MaxAttempts {
		d.end(v1.TaskFailed, v1.ReasonMaxAttempts, fmt.Sprintf("failed %d times in a row; last: %s", failures, describe(s)), s.ExitedAt)
		return
	}
	d.restart(t, s, failures, now)
}

// countFailures returns the number of failures in a row. A process that has run for the window was healthy, and starts a new row.
// Being lost with the machine, or ended by a neighbour's shortage, is no failure of the task.
func countFailures(t *v1.Task, s *host.State, lost bool) int {
	switch ran := s.ExitedAt.Sub(s.StartedAt); {
	case t.Spec.Job != "": // each failure counts for the backoffLimit
	case lost, s.Reason == v1.ReasonPreempted:
		return min(s.Failures, t.Status.Failures)
	case s.Phase == host.Exited && !s.StartedAt.IsZero() && ran >= time.Duration(*t.Spec.Restart.Window):
		return 1
	}
	return s.Failures + 1
}

// restart starts the next attempt when it is due.
func (d *decision) restart(t *v1.Task, s *host.State, failures int, now time.Time) {
	wait := max(delay(t, s, failures), s.Hold)
	at := s.ExitedAt.Add(wait)
	if at.Sub(now) > 2*wait { // the clock was set back: the end is in the future
		at = now
	}
	if left := at.Sub(now); left > 0 {
		d.after = left
	} else {
		d.start(t, s.Attempt+1, failures)
	}
	st := &d.status
	st.Failures = failures
	layout := "15:04:05Z"
	if wait > time.Hour { // the time of day might seem to be past
		layout = time.RFC3339
	}
	st.Message = fmt.Sprintf("%s; started again at %s", describe(s), at.UTC().Round(time.Second).Format(layout))
	if failures < crashLoop || s.Reason == v1.ReasonPreempted {
		return
	}
	st.Reason = v1.ReasonCrashLoop
	if failures == crashLoop && t.Status.Failures < crashLoop { // only one event, when it begins
		d.event = control.Event{Warning: true, Reason: v1.ReasonCrashLoop,
			Message: fmt.Sprintf("failed %d times in a row; last: %s", failures, describe(s))}
	}
}

// delay doubles with each failure in a row up to maxDelay. The jitter of up to a tenth keeps the tasks of a service apart. It is
// derived from the task's name, since controllers have no source of randomness.
func delay(t *v1.Task, s *host.State, failures int) time.Duration {
	base, bound := time.Duration(*t.Spec.Restart.Delay), time.Duration(*t.Spec.Restart.MaxDelay)
	if failures == 0 && s.Reason == host.ReasonLost { // restarted at once, unless it is lost again and again
		return max(0, base-max(0, s.ExitedAt.Sub(s.StartedAt)))
	}
	d := bound
	if shift := max(0, failures-1); shift < 20 && base<<shift < bound {
		d = base << shift
	}
	h := fnv.New32a()
	fmt.Fprintf(h, "%s/%d", t.Metadata.Name, s.Attempt)
	return d - d/10*time.Duration(h.Sum32()%1000)/1000
}

func describe(s *host.State) string {
	switch {
	case s.Phase == host.Failed:
		return fmt.Sprintf("could not be started (%s: %s)", s.Reason, s.Message)
	case s.OOMKilled:
		return cmp.Or(s.Message, "killed for lack of memory")
	case s.Reason == host.ReasonDiskLimit, s.Reason == host.ReasonUnhealthy, endedInShortage(s):
		return s.Message
	case s.Reason == host.ReasonLost:
		return "lost when the machine or its shim went down"
	case s.Reason == host.ReasonRenumbered, s.Reason == host.ReasonNamespaceLost:
		return s.Message
	case s.Reason == host.ReasonStopped:
		return "stopped before it had finished"
	case s.ExitCode > 128 && s.ExitCode < 160:
		return fmt.Sprintf("killed by signal %d", s.ExitCode-128)
	}
	return fmt.Sprintf("exited with code %d", s.ExitCode)
}

// end sets a terminal phase.
func (d *decision) end(p v1.TaskPhase, reason, message string, at time.Time) {
	d.setPhase(p)
	d.status.Reason, d.status.Message = reason, message
	d.status.FinishedAt = at
	message = cmp.Or(message, reason)
	d.event = control.Event{Warning: p != v1.TaskComplete, Reason: string(p), Message: message}
}

// setReady sets whether a running process is ready according to its readiness check. If that is not known yet, the status does not
// change.
func (d *decision) setReady(t *v1.Task, s *host.State) {
	st, was, same := &d.status, &t.Status, sameProcess(t, s)
	st.Ready = s.Reason == ""
	told := same && was.Reason == host.ReasonNotReady
	switch {
	case s.Reason == host.ReasonUnchecked && same:
		st.Ready, st.Reason, st.Message = was.Ready, was.Reason, was.Message
	case s.Reason == host.ReasonUnchecked:
		st.Reason, st.Message = host.ReasonStarting, "was not checked yet"
	case s.Reason == host.ReasonNotReady && !told:
		d.event = control.Event{Warning: true, Reason: s.Reason, Message: s.Message}
	case st.Ready && told:
		d.event = control.Event{Reason: "Ready", Message: "passes its readiness check again"}
	}
}

// sameProcess reports whether the status of a task is about the process on the host.
func sameProcess(t *v1.Task, s *host.State) bool {
	return t.Status.PID == s.PID && t.Status.Restarts == s.Attempt-1
}
