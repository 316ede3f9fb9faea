package rollouts

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/health"
)

// setsFences reports whether a step for the Cluster or a CronJob concerns the fences of tasks that run. One that changes
// nothing counts, too: whoever repeats an apply that has failed must not be told that all is well.
func setsFences(step manifest.Step) bool {
	switch from := step.From.(type) {
	case *v1.Cluster:
		return len(from.Spec.ClosedRanges)+len(step.To.(*v1.Cluster).Spec.ClosedRanges) > 0
	case *v1.CronJob:
		return !fence.Own(from).IsZero() || !fence.Own(step.To).IsZero()
	}
	return false
}

// judgeFences reports whether the nodes enforce what the caller has written to the Cluster and to CronJobs. Nothing
// that the caller waits for would bring a node back or upgrade it, so those are failures.
func (j *Judge) judgeFences() (areInForce bool, failures []*Failure) {
	areInForce = true
	for _, key := range j.expect.fencing {
		o, exists := j.snapshot.Get(key)
		if key.Kind == v1.CronJobKind.Name && !exists { // not every caller watches that kind
			o, exists = j.expect.written[key], true
		}
		if !exists || o.Meta().Generation < j.expect.written[key].Meta().Generation {
			areInForce = false
			continue
		}
		a := health.AssessFences(j.Input(), o)
		if a.Reason == health.ReasonFenceGap {
			failures = append(failures, &Failure{Message: refName(key) + " is not in force everywhere: " + a.Message, Cause: a.Cause})
		}
		areInForce = areInForce && a.Health == health.Healthy
	}
	return areInForce, failures
}
