package v1

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// AnnotationRunRequest on a Service is the last request to stop, start or restart its tasks in place. It has the number,
// the action and optionally a grace period, as in "3 Stop 5s". A field of the spec would be removed by each apply.
const AnnotationRunRequest = "warren.io/run-request"

// AnnotationRunsOnce on a Service and its tasks narrows the restart policy OnFailure: a process is started again if its
// node has ended it, as at a reboot, but not if it has failed by itself. It is no part of the template.
const AnnotationRunsOnce = "compose.warren.io/runs-once"

// StopRequested is the reason in the status of a task that a RunRequest has stopped.
const StopRequested = "Stopped"

// RunAction is what a RunRequest does to the tasks of a service.
type RunAction string

// The values of RunAction.
const (
	RunStop    RunAction = "Stop"    // they end, and keep their files; none starts until the next request
	RunStart   RunAction = "Start"   // those that have ended start again
	RunRestart RunAction = "Restart" // all start again
)

// RunRequest stops, starts or restarts tasks in place.
type RunRequest struct {
	// Number counts the requests of a service, from 1.
	Number int64 `json:"number"`
	// Action is Stop, Start or Restart.
	Action RunAction `json:"action"`
	// GracePeriod takes the place of stopGracePeriod for this request.
	GracePeriod *meta.Duration `json:"gracePeriod,omitempty"`
	// Attempt is the last start of the task that a request has asked for. The first start is 1.
	Attempt int `json:"attempt,omitempty"`
}

// RunRequestOf returns the last request of a service, which may be nil. It is zero if there is no valid one.
func RunRequestOf(s *Service) RunRequest {
	if s == nil || s.Metadata.Annotations[AnnotationRunRequest] == "" {
		return RunRequest{}
	}
	number, rest, _ := strings.Cut(s.Metadata.Annotations[AnnotationRunRequest], " ")
	action, grace, _ := strings.Cut(rest, " ")
	r := RunRequest{Action: RunAction(action)}
	r.Number, _ = strconv.ParseInt(number, 10, 64)
	if r.Number <= 0 || !slices.Contains([]RunAction{RunStop, RunStart, RunRestart}, r.Action) {
		return RunRequest{}
	}
	if d, err := time.ParseDuration(grace); err == nil && d >= 0 {
		r.GracePeriod = new(min(meta.Duration(d), maxGracePeriod))
	}
	return r
}

// RequestRun gives a service its next request. grace may be nil.
func RequestRun(s *Service, action RunAction, grace *meta.Duration) {
	text := fmt.Sprintf("%d %s", max(RunRequestOf(s).Number, s.Status.RunRequest)+1, action)
	if grace != nil {
		text += " " + time.Duration(*grace).String()
	}
	s.Metadata.Annotate(AnnotationRunRequest, text)
}

// IsStopped reports whether a user has stopped a service, which may be nil.
func IsStopped(s *Service) bool { return RunRequestOf(s).Action == RunStop }

// HasOpenRunRequest reports whether the last request of a service has yet to be carried out. Until then the counts in
// its status may be about the processes from before.
func HasOpenRunRequest(s *Service) bool {
	number := RunRequestOf(s).Number
	return number != 0 && number != s.Status.RunRequest
}

// AwaitsAttempt reports whether the node of a task has yet to begin a start that a request asks for.
func AwaitsAttempt(t *Task) bool {
	return t.Spec.Stop == "" && t.Status.Restarts+1 < t.Spec.RunRequest.Attempt
}

// IsToResume reports whether a task has ended, and a request of its service, which may be nil, starts it again.
func IsToResume(s *Service, t *Task) bool {
	if !t.Status.Phase.Terminal() || t.Spec.Node == "" {
		return false
	}
	r := RunRequestOf(s)
	asksForStart := r.Action == RunStart || r.Action == RunRestart
	return asksForStart && (r.Number != t.Spec.RunRequest.Number || AwaitsAttempt(t))
}

// UnrequestedRestarts returns how often a task was restarted since a request last started it.
func UnrequestedRestarts(t *Task) int {
	return max(t.Status.Restarts-max(t.Spec.RunRequest.Attempt-1, 0), 0)
}

// RunsOnce reports whether AnnotationRunsOnce applies to a task.
func RunsOnce(t *Task) bool {
	return t.Metadata.Annotations[AnnotationRunsOnce] != "" && t.Spec.Restart.Policy == RestartOnFailure
}

// StaysEnded reports whether a task of a Compose service has ended. Like a container of Docker, it keeps its files, and
// runs again only on request or with another template.
func StaysEnded(t *Task) bool {
	hasEnded := t.Status.Phase == TaskComplete || t.Status.Phase == TaskFailed
	return hasEnded && t.Spec.Job == "" && t.Metadata.Annotations[AnnotationCompose] != ""
}
