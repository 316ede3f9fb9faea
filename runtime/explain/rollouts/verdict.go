package rollouts

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// Verdict is the state of a change.
type Verdict struct {
	// IsDone says that all services are up to date.
	IsDone bool
	// Failures make further waiting pointless.
	Failures []*Failure
	// Recheck is the time after which the verdict may differ, even if no object changes.
	Recheck time.Duration
}

// Failure is why a service will not become up to date.
type Failure struct {
	Service meta.Key
	Message string
	// Cause is the object whose state explains more. It is zero if there is none.
	Cause meta.Key
	// IsSuperseded says that somebody else has changed the service.
	IsSuperseded bool
}

// reassessInterval is how often an unchanged service is assessed again, since a task proves itself by staying up.
const reassessInterval = time.Second

// Verdict judges the objects that were taken so far. It is not final if IsDone is false and there are no failures.
func (j *Judge) Verdict() Verdict {
	isHealthy, failures := j.judgeFences()
	var left time.Duration
	for _, key := range j.Keys {
		s := j.Service(key)
		if s == nil {
			return Verdict{Failures: []*Failure{{Service: key, Message: fmt.Sprintf("wait for %s: it was deleted", refName(key))}}}
		}
		if f := j.expect.superseded(s, j.IsObserved(s)); f != nil {
			return Verdict{Failures: []*Failure{f}}
		}
		if f := j.disproved(s); f != nil {
			return Verdict{Failures: []*Failure{f}}
		}
		a := j.assess(s)
		if a.Health == health.Failing && !j.awaitsDecision(s, a.Cause) {
			failures = append(failures, j.failureOf(s, a))
		}
		isHealthy = isHealthy && a.Health == health.Healthy && !j.AwaitsProbation(s)
		left = max(left, j.remainingTrial(s))
	}
	if !isHealthy {
		return Verdict{Failures: failures, Recheck: reassessInterval}
	}
	return Verdict{IsDone: left <= 0, Recheck: left}
}

// decisionTime is how long the leader is given to pause or roll back an update after a task has ended for good.
const decisionTime = 2 * time.Second

// awaitsDecision reports whether a failure is held back, so that it can say what has become of the update.
func (j *Judge) awaitsDecision(s *v1.Service, cause meta.Key) bool {
	r := s.Status.Rollout
	isUnderWay := r != nil && (r.Phase != v1.RolloutComplete || r.Probation)
	return isUnderWay && time.Since(j.ended[cause]) < decisionTime
}

// failureOf words an assessment that is Failing.
func (j *Judge) failureOf(s *v1.Service, a health.Assessment) *Failure {
	name := refName(s.Key())
	text := fmt.Sprintf("%s cannot become ready: %s", name, a.Message)
	switch r := s.Status.Rollout; a.Reason {
	case string(v1.RolledBack):
		text = fmt.Sprintf("%s was rolled back to revision %d: %s", name, r.To, r.Message)
	case health.ReasonPortInUse, health.ReasonFirewalled:
		text = fmt.Sprintf("%s runs, but %s", name, a.Message)
	case health.ReasonUpdateFailed:
		text = fmt.Sprintf("the update of %s failed: %s", name, a.Message)
		if r != nil && r.Failed {
			text += "; it is paused"
		}
	}
	if j.isDown(s) {
		text = name + " is down; " + text
	}
	text += StillServes(j.Input(), s)
	return &Failure{Service: s.Key(), Message: text, Cause: cmp.Or(a.Cause, s.Key())}
}

// StillServes returns what to add to the failure of an update if a task of an earlier template serves, or "".
func StillServes(in health.Input, s *v1.Service) string {
	for _, t := range in.Tasks(v1.ByService, s.Metadata.Name) {
		isEarlier := t.Spec.TemplateHash != v1.WantedTemplate(s) && t.Metadata.Deleted.IsZero()
		if isEarlier && t.Status.Ready && in.Serves(s, t) {
			return "; the version before still serves"
		}
	}
	return ""
}

// isDown reports whether an update has left a service without a task that serves.
func (j *Judge) isDown(s *v1.Service) bool {
	isUpdated := s.Status.Rollout != nil && s.Status.Desired > 0 && len(j.TasksOf(s.Metadata.Name)) > 0
	return isUpdated && !policy.IsOneShot(s) && !health.Serves(j.Input(), s)
}

// IsUpToDate reports whether a service lacks nothing but time.
func (j *Judge) IsUpToDate(s *v1.Service) bool { return j.assess(s).Health == health.Healthy }

// Pending returns why a service is not up to date yet. isPending is false if it is.
func (j *Judge) Pending(key meta.Key) (reason string, isPending bool) {
	s := j.Service(key)
	if s == nil {
		return "its current state is not known", true
	}
	switch a := j.assess(s); {
	case j.AwaitsProbation(s):
		return "it is still on probation", true
	case a.Health == health.Healthy && j.remainingTrial(s) > 0:
		return "its tasks run, but not yet long enough to count", true
	case a.Health != health.Healthy && j.isDown(s):
		return "it is down; " + a.Message, true
	default:
		return a.Message, a.Health != health.Healthy
	}
}

// BestProgress is the best state of each version of a service, so that a flapping task is not progress.
type BestProgress map[string]int

// Improved reports whether more tasks of a service are up to date or ready than ever before, or more of a job have succeeded.
func (f BestProgress) Improved(o meta.Object) bool {
	version, now := "", 0
	switch o := o.(type) {
	case *v1.Service:
		version, now = o.Metadata.Name+" "+o.Status.Image.Template, o.Status.Updated+o.Status.Ready
	case *v1.Job:
		version, now = o.Key().String(), o.Status.Succeeded
	case *v1.Upgrade:
		version, now = o.Status.Attempt, o.Status.Upgraded
	}
	if now <= f[version] {
		return false
	}
	f[version] = now
	return true
}
