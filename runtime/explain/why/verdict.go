package why

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// setCauseUpTo sets a cause that would mislead if the object's health were worse than limit. In that case the
// assessment becomes the cause, and the sentence a detail, unless all it says is that the object is healthy.
func (s *explainer) setCauseUpTo(limit health.Health, format string, args ...any) {
	a := s.assessment
	if a.Health <= limit {
		s.setCause(format, args...)
		return
	}
	if s.key.Kind == v1.TaskKind.Name {
		a = a.Prefixed("it ")
	}
	s.setProblem("is "+strings.ToLower(a.Health.String()), a.Message)
	if limit != health.Healthy {
		s.addDetail("it %s", fmt.Sprintf(format, args...))
	}
}

// addCauses refers to the other objects that the aspects blame.
func (s *explainer) addCauses(aspects []health.Assessment) {
	if a := s.assessment; a.Health >= health.Degraded && !health.Mentions(s.Cause, a.Cause) {
		s.Cause += "; the cause is " + name(a.Cause)
	}
	for _, a := range slices.Backward(aspects) {
		if a.Cause == s.key || a.Cause.Kind == v1.TaskKind.Name { // the answer describes its tasks itself
			continue
		}
		command := "warrenctl why " + name(a.Cause)
		listed := slices.ContainsFunc(s.Try, func(c string) bool { return strings.HasPrefix(c+" ", command+" ") })
		if !listed && s.Object(a.Cause) != nil {
			s.Try = slices.Insert(s.Try, s.remedies, command)
		}
	}
}

// markStale turns the answer into one about the past. It keeps a known problem, but no claim that all is well.
func (s *explainer) markStale() {
	ownNode := s.key == meta.Key{Kind: v1.NodeKind.Name, Name: s.Node}
	if ownNode && len(s.Problems) > 0 { // its own checks are current
		return
	}
	last := s.Answer
	s.Answer = Answer{}
	s.setCause("is in an unknown state: %s", health.StaleView.Message)
	if s.assessment.Health == health.Healthy {
		s.addDetail("the last known state showed no problem")
	} else {
		s.addDetail("last known: %s", last.Cause)
	}
	if s.assessment.Health != health.Healthy || ownNode {
		s.More = append(s.More, last.More...)
		s.Try = last.Try
	}
	if s.Node != "" && !ownNode {
		s.addCommand("warrenctl why node/%s   # the node that answers", s.Node)
	}
}
