package health

import (
	"cmp"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Reasons of the condition Ready. Transient ones may end without a user's help, permanent ones do not.
var (
	transientForIngress = []string{v1.IngressPending, v1.IngressIssuing, v1.IngressNoReadyTasks, v1.IngressNodesDown, v1.IngressNotListening}
	permanentForAddress = []string{"InUse", "NoNode"}
	permanentForCronJob = []string{"Blocked", "NodeMissing", "EarlierRelease"}
)

// AssessChange says whether the latest spec of an object is in effect. It is Healthy if so, and Failing if waiting for
// that is pointless. Unlike Assess it ignores what a change does not cure, such as the failed last run of a CronJob.
func AssessChange(v Input, o meta.Object) Assessment {
	if v.Stale {
		return StaleView
	}
	switch o := o.(type) {
	case *v1.Service:
		if a := AssessRollout(v, o); a.Health != Healthy {
			return a
		}
		return AssessFences(v, o).atMost(Progressing)
	case *v1.CustomResource:
		return assessCustomChange(o)
	case *v1.Upgrade:
		return v.assessUpgradeChange(o)
	case *v1.Ingress:
		ready := v1.IngressReadyWith(o, v.Object)
		if ready.Status == meta.True {
			return assessKeptChecks(o, Failing)
		}
		return assessReadiness(ready, !slices.Contains(transientForIngress, ready.Reason))
	case *v1.FloatingAddress:
		ready := observedReady(o, o.Status.ObservedGeneration, o.Status.Conditions)
		return assessReadiness(ready, slices.Contains(permanentForAddress, ready.Reason))
	case *v1.CronJob:
		ready := observedReady(o, o.Status.ObservedGeneration, o.Status.Conditions)
		return assessReadiness(ready, slices.Contains(permanentForCronJob, ready.Reason))
	}
	return Assess(v, o)
}

// observedReady returns the condition Ready, unless it is about an earlier spec.
func observedReady(o meta.Object, observed int64, all meta.Conditions) meta.Condition {
	if observed < o.Meta().Generation {
		return meta.Condition{Reason: ReasonPending, Message: "the leader has not processed it yet"}
	}
	return all.Find(v1.ConditionReady)
}

func assessReadiness(ready meta.Condition, permanent bool) Assessment {
	switch {
	case ready.Status == meta.True:
		return Assessment{}
	case permanent:
		return ofCondition(Failing, ready)
	}
	return ofCondition(Progressing, ready)
}

// Census counts the slots of a service that run, and those that wait for a node.
func Census(v Input, svc *v1.Service) v1.Census {
	return v.nodes().Count(svc, v.Tasks(v1.ByService, svc.Metadata.Name))
}

// StateOfSource returns the state of a GitSource, a Bundle or a Set, and false for other objects. The source is not
// Healthy unless its assessment agrees: its conditions may lag.
func StateOfSource(v Input, o meta.Object) (state v1.SourceState, ok bool) {
	set := o.Key().Name
	switch o := o.(type) {
	case *v1.GitSource:
		set = v1.GitSetPrefix + set
		state = v1.StateOfGitSource(o)
	case *v1.Bundle:
		set = v1.BundleSetPrefix + set
		state = v1.StateOfBundle(o, Get[v1.Set](&v, set))
	case *v1.Set:
		state = v1.StateOfSet(o)
		if set == v1.KioskSet {
			state = v1.StateOfKiosk(o, ObjectsOf[v1.Node](&v)...)
		}
	default:
		return state, false
	}
	if state.Healthy.Status != meta.True && state.Healthy.Reason != ReasonRequirementMissing {
		return state, true
	}
	if a := cmp.Or(AssessMembers(v, set), v.assessPortsOfMembers(set)); a.Health != Healthy {
		state.Healthy = meta.Condition{Type: v1.ConditionHealthy, Status: meta.False, Reason: a.Reason, Message: a.Message}
	}
	return state, true
}
