package why

import (
	"cmp"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) custom(r *v1.CustomResource) {
	switch ready := health.CustomReady(r); {
	case !r.Metadata.Deleted.IsZero():
		s.setCause("was deleted %s, and %s", s.ago(r.Metadata.Deleted), s.assessment.Message)
		s.addCommand("warrenctl delete %s --remove-finalizers   # only if that controller will never run again", name(s.key))
	case ready.Status == "" && s.ExpectsReady(r):
		s.setCause("has no condition Ready: no controller has reported on it")
		s.suggestController(r.Key().Unwrap().Kind)
	case ready.Status == "":
		s.setCauseUpTo(health.Healthy, "has no condition Ready, so its health is not assessed")
	case ready.Status == meta.True:
		s.setCauseUpTo(health.Healthy, "is ready: %s", ready.Message)
	default:
		s.setCause("is not ready (for %s): %s", v1.Age(ready.TransitionTime, s.Now), ready.Message)
		if health.IsBehind(r) {
			s.addDetail("%s", health.CustomPending.Message)
		}
	}
	for _, c := range r.Status.Conditions {
		if c.Type != v1.ConditionReady {
			text := c.Type + " is " + string(c.Status) + ": " + cmp.Or(c.Message, c.Reason)
			s.addDetail("its condition %s", strings.TrimSuffix(text, ": "))
		}
	}
	s.events(false)
	for i, line := range s.More {
		s.More[i] = health.PlainLine(line)
	}
	s.addCommand("warrenctl describe %s", name(s.key))
}

func (s *explainer) suggestController(kind string) {
	s.addDetail("check that its controller runs and may write the kind %s, and read its log", kind)
	s.addCommand("warrenctl describe cluster   # shows which service may write it")
}

// isOutdated reports whether an event is about an earlier custom object of the same name, or a cancelled deletion.
func (s *explainer) isOutdated(e *v1.Event) bool {
	r, ok := s.Object(e.Spec.About).(*v1.CustomResource)
	if !ok {
		return false
	}
	isUndone := e.Spec.Source == Source && e.Spec.Reason == "Deleted" && r.Metadata.Deleted.IsZero()
	return isUndone || e.Status.Last.Before(r.Metadata.Created.Truncate(time.Second))
}
