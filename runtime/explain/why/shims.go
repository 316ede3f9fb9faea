package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// addLostShim adds the last such event about some tasks. They restart at once, so little else shows it.
func (s *explainer) addLostShim(tasks []*v1.Task) {
	var all []*v1.Event
	for _, t := range tasks {
		for _, e := range s.EventsAbout(taskKey(t.Metadata.Name)) {
			if e.Spec.Reason == health.ReasonShimLost {
				all = append(all, e)
			}
		}
	}
	if len(all) == 0 {
		return
	}
	health.SortEvents(all)
	last := all[len(all)-1]
	s.addDetail("%s: %s: task %s: %s", s.ago(last.Status.Last), health.ReasonShimLost, last.Spec.About.Name, last.Status.Message)
}
