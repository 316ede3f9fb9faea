package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store/records"
)

func (s *explainer) relay(r *v1.Relay) {
	s.setCauseUpTo(health.Healthy, "is connected to %s as site %s", r.Spec.Address, r.Spec.Site)
	for _, l := range s.RelayLinks(r) {
		if l.State == v1.RelayConnected {
			s.addDetail("manager %s is connected", l.Node)
		} else {
			s.addDetail("manager %s has been unable to connect for %s", l.Node, v1.Age(l.Since, s.Now))
		}
	}
	if files, exists := records.UnappliedOf(health.Get[v1.Cluster](&s.Input, v1.ClusterName)); exists {
		s.addDetail("%s", files.Cause)
		s.addDetail("this ends once the objects of the files exist, or with the patch below")
		s.addCommand("warrenctl help enrollment")
		s.addCommand(`warrenctl patch cluster/%s -p '{"metadata":{"annotations":{%q:null}}}'`,
			v1.ClusterName, records.AnnotationUnapplied)
	} else if s.assessment.Health >= health.Degraded {
		s.addCommand("warrenctl help relay")
	}
	s.events(false)
}
