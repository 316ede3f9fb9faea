package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) addOverlapHint(svc *v1.Service, tasks []*v1.Task) {
	if r := svc.Status.Rollout; r != nil && r.Failed { // its message has the hint
		return
	}
	for _, t := range tasks {
		if hint := health.OverlapHint(svc, t, tasks); hint != "" {
			s.addDetail("%s: %s", t.Metadata.Name, hint)
			return
		}
	}
}
