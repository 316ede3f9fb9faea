package why

import v1 "warren.io/warren/apis/v1"

// shimLost is the reason of a host's event about a task whose shim has died or hung. It is about the process that has
// ended, even if it is recorded after the start of the next.
const shimLost = "ShimLost"

// addLostShim adds the last such event about some tasks. They restart at once, so little else shows it.
func (s *explainer) addLostShim(tasks []*v1.Task) {
	var all []*v1.Event
	for _, t := range tasks {
		for _, e := range s.eventsAbout(taskKey(t.Metadata.Name)) {
			if e.Spec.Reason == shimLost {
				all = append(all, e)
			}
		}
	}
	if len(all) == 0 {
		return
	}
	sortEvents(all)
	last := all[len(all)-1]
	s.addDetail("%s: %s: task %s: %s", s.ago(last.Status.Last), shimLost, last.Spec.About.Name, last.Status.Message)
}
