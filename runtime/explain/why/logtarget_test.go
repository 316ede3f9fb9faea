package why

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestLogPatternsThatMatchNothing(t *testing.T) {
	for _, c := range []struct{ include, exclude, cause, more string }{
		{"service/shop-*", "", "all nodes send", ""},
		{"service/till", "", "selects no workload", "service/till in include matches nothing"},
		{"service/shop-till job/*", "", "all nodes send", "job/* in include matches nothing"},
		{"", "service/till", "all nodes send", "service/till in exclude matches nothing"},
	} {
		target := meta.New[v1.LogTarget]("central")
		target.Spec.Include, target.Spec.Exclude = strings.Fields(c.include), strings.Fields(c.exclude)
		objects := []meta.Object{target, meta.New[v1.Service]("shop-till")}
		answer, _ := Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1)}, target.Key())
		if !strings.Contains(answer.Cause, c.cause) || strings.Join(answer.More, "\n") != c.more {
			t.Errorf("%+v: answer = %q", c, answer.Lines())
		}
	}
}
