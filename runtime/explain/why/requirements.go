package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/policy/health"
)

// addRequirements names all that an object lacks, whichever aspect has become the cause.
func (s *explainer) addRequirements(o meta.Object, aspects []health.Assessment) {
	if len(aspects) == 0 {
		return
	}
	missing := s.MissingRequirements(o)
	for _, r := range missing[:min(len(missing), maxTasks)] {
		if !s.tells(r.String()) {
			s.addDetail("it %s: %s", r.Effect(), r)
		}
		if !slices.Contains(s.Try, r.Remedy()) {
			s.addCommand("%s", r.Remedy())
		}
	}
}
