package health

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// The reasons of a node whose maintenance is held off for long.
const (
	ReasonRebootLate   = "RebootLate"
	ReasonDrainStalled = "DrainStalled"
)

const (
	// rebootLateAfter allows for one missed night, and leaves days to act before a job is cut short.
	rebootLateAfter = 48 * time.Hour
	// drainStallTime is how long a job that a drain waits for may have been running before that is a problem.
	drainStallTime = 24 * time.Hour
)

// IsRebootLate reports whether a node still waits for its reboot days after its first window, for whatever reason.
func IsRebootLate(n *v1.Node, now time.Time) bool {
	due := policy.RebootDueSince(n)
	return !due.IsZero() && now.Sub(due) >= rebootLateAfter
}

// assessHeldOff reports a drain or a reboot that nobody may be watching, and that does not happen.
func (v *Input) assessHeldOff(n *v1.Node) Assessment {
	if job := v.jobStallingDrain(n); job != nil {
		return assessed(Degraded, ReasonDrainStalled, "its drain waits for %s, which has been running since %s",
			refOf(job.Key()), policy.WorkBegan(job).UTC().Format(time.RFC3339))
	}
	if !IsRebootLate(n, v.Now) {
		return Assessment{}
	}
	return assessed(Degraded, ReasonRebootLate, "its operating system has been waiting for a reboot since %s; %s",
		n.Status.Reboot.RequiredSince.UTC().Format(time.DateOnly), v.causeOfLateReboot(n))
}

// causeOfLateReboot leaves the health of the cluster to package why, since that includes this assessment.
func (v *Input) causeOfLateReboot(n *v1.Node) string {
	if report := n.Status.Reboot; report.State == v1.RebootRefused {
		return report.Message
	}
	if job := v.jobNeeding(n); job != nil {
		return refOf(job.Key()) + " has not ended"
	}
	return "see warrenctl why " + refOf(n.Key())
}

func (v *Input) jobStallingDrain(n *v1.Node) *v1.Task {
	if n.Spec.Drain == "" {
		return nil
	}
	for _, t := range v.TasksOn(n) {
		if job := v.gate().MayStop(t, policy.Replacement).Job; job != nil && !v.within(policy.WorkBegan(job), drainStallTime) {
			return job
		}
	}
	return nil
}
