package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func TestKindWithoutWordingShowsItsAssessment(t *testing.T) {
	o := meta.New[v1.Config]("c")
	for want, a := range map[string]health.Assessment{
		"config/c is healthy":               {},
		"config/c is degraded: it is empty": {Health: health.Degraded, Message: "it is empty"},
	} {
		s := &explainer{key: o.Key(), assessment: a}
		s.explain(o)
		if s.Cause != want {
			t.Errorf("the cause is %q, want %q", s.Cause, want)
		}
	}
}
