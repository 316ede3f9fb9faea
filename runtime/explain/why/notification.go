package why

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// maxIncidents is the number of incidents in an answer.
const maxIncidents = 5

func (s *explainer) notification(n *v1.Notification) {
	st := &n.Status
	switch ready := st.Conditions.Find(v1.ConditionReady); {
	case ready.Status == "" || st.ObservedGeneration < n.Metadata.Generation:
		s.setCause("has not been tried with its latest settings yet")
	case ready.Status == meta.False:
		s.setCause("has been unable to post for %s: %s", v1.Age(ready.TransitionTime, s.Now), ready.Message)
	default:
		s.setCauseUpTo(health.Healthy, "is ready: %s", ready.Message)
	}
	if len(st.Queue) > 0 {
		s.addDetail("the queue has %s; the oldest was added %s", count(st.Queued(), "alert"), s.ago(st.Queue[0].Time))
	}
	if st.Dropped > 0 {
		s.addDetail("it has dropped %s that overflowed the queue or that the webhook rejected", count(int(st.Dropped), "alert"))
	}
	failing := st.Failing()
	for _, x := range failing[:min(len(failing), maxIncidents)] {
		flaps := ""
		if x.Relapses > 0 {
			flaps = "; it is flapping, so its recovery is posted later"
		}
		s.addDetail("%s started failing %s: %s%s", name(x.About), s.ago(x.Began), x.Reason, flaps)
	}
	if more := len(failing) - maxIncidents; more > 0 {
		s.addDetail("and %d more", more)
	}
	s.addCommand("warrenctl notification test %s", n.Metadata.Name)
	s.events(false)
}
