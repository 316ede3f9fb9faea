package why

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// maxCandidates is the number of nodes in an answer about a floating address.
const maxCandidates = 10

func (s *explainer) floatingAddress(a *v1.FloatingAddress) {
	switch ready := a.Status.Conditions.Find(v1.ConditionReady); {
	case ready.Status == "" || a.Status.ObservedGeneration < a.Metadata.Generation:
		s.setCauseUpTo(health.Progressing, "was changed, and the leader has not processed the change yet")
	case ready.Status != meta.True:
		s.setCause("is not ready (for %s): %s", v1.Age(ready.TransitionTime, s.Now), ready.Message)
	case len(a.Status.Standby) == 0:
		s.setCauseUpTo(health.Healthy, "is ready, but no healthy node could take it over: %s", ready.Message)
	default:
		s.setCauseUpTo(health.Healthy, "is ready: %s", ready.Message)
	}
	constraints, others := a.Spec.Nodes.Parse(), 0
	for _, n := range health.ObjectsOf[v1.Node](&s.Input) {
		if n.Metadata.Name == a.Status.Node {
			continue
		}
		switch others++; {
		case others > maxCandidates:
		case constraints.FirstUnmet(n) != "":
			s.addDetail("node %s is not selected: %s", n.Metadata.Name, constraints.FirstUnmet(n))
		default:
			s.addDetail("node %s %s", n.Metadata.Name, v1.FloatingSummary(n, a))
		}
	}
	if others > maxCandidates {
		s.addDetail("and %d more", others-maxCandidates)
	}
	s.addCommand("warrenctl describe %s", name(a.Key()))
	s.events(false)
}
