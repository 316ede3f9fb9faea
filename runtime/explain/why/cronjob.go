package why

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// maxMissed is the number of ranges of missed runs in an answer.
const maxMissed = 3

func (s *explainer) cronJob(c *v1.CronJob) {
	st, zone := &c.Status, c.Spec.TimeZone
	switch ready := st.Conditions.Find(v1.ConditionReady); {
	case ready.Status == "" || st.ObservedGeneration < c.Metadata.Generation:
		s.setCauseUpTo(health.Progressing, "was changed, and the leader has not processed the change yet")
	case ready.Status != meta.True:
		s.setCause("is not ready (for %s): %s", v1.Age(ready.TransitionTime, s.Now), ready.Message)
	case c.Spec.Suspend:
		s.setCause("is suspended: %s", ready.Message)
	case s.FailedRun(c) != nil:
		s.setCause("runs next in %s, but its last run failed: %s", v1.Age(s.Now, v1.NextRun(c, s.Now)), v1.JobResult(s.FailedRun(c)).Message)
	default:
		next := v1.NextRun(c, s.Now)
		s.setCauseUpTo(health.Progressing, "runs next in %s, at %s: %s", v1.Age(s.Now, next), v1.FormatRunTime(next, zone), ready.Message)
	}
	if !st.LastScheduleTime.IsZero() {
		s.lastRun(c)
	}
	if !st.LastSuccessfulTime.IsZero() {
		s.addDetail("a job last succeeded %s", s.ago(st.LastSuccessfulTime))
	}
	if len(st.Active) > 0 && c.Spec.ConcurrencyPolicy == v1.ConcurrencyForbid {
		s.addDetail("no run starts until job %s has finished", st.Active[0])
	}
	for _, m := range st.Missed[max(0, len(st.Missed)-maxMissed):] {
		s.addDetail("missed %s", m.Describe(zone))
	}
	if node := st.Binding.Node; node != "" && st.Conditions.Find(v1.ConditionReady).Status != meta.True {
		s.addCommand("warrenctl why node/%s", node)
	}
}

func (s *explainer) lastRun(c *v1.CronJob) {
	at := c.Status.LastScheduleTime
	job := v1.RunName(c.Metadata.Name, at)
	o, ok := s.Snapshot.Get(meta.Key{Kind: v1.JobKind.Name, Name: job})
	if !ok {
		s.addDetail("the last run was scheduled for %s", v1.FormatRunTime(at, c.Spec.TimeZone))
		return
	}
	s.addDetail("the last run was scheduled for %s: job %s is %s", v1.FormatRunTime(at, c.Spec.TimeZone), job, v1.JobSummary(o.(*v1.Job)))
	s.addCommand("warrenctl why job/%s", job)
	s.addCommand("warrenctl logs job/%s", job)
}
