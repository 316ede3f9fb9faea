package resource

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/policy/health"
)

// RunningProbation describes the probation of a source. It returns "" if none runs, and for other kinds.
func RunningProbation(ctx context.Context, s *client.Store, source meta.Key) string {
	key, isSource := rollouts.SetOf(source)
	if !isSource {
		return ""
	}
	o, _ := s.Get(ctx, key) // a new source has no set
	set, _ := o.(*v1.Set)
	if until, runs := health.ProbationOf(set); runs {
		return health.DescribeProbation(until)
	}
	return ""
}
