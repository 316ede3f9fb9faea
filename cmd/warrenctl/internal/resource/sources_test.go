package resource

import (
	"io"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// Once a commit is known, only its own health ends the wait well.
func TestDeploymentStaysWithItsCommit(t *testing.T) {
	source := func(commit, reason string, applied, healthy meta.ConditionStatus) *v1.GitSource {
		s := meta.New[v1.GitSource]("site")
		s.Status = v1.GitSourceStatus{Wanted: commit, Applied: commit,
			Conditions: meta.Conditions{{Type: v1.ConditionApplied, Status: applied, Reason: reason}, {Type: v1.ConditionHealthy, Status: healthy}}}
		return s
	}
	starting := source("a", v1.SourceApplied, meta.True, meta.False)
	suspended := source("a", v1.SourceApplied, meta.True, meta.False)
	suspended.Spec.Suspend = true
	for want, last := range map[string]meta.Object{
		"":                                  source("a", v1.SourceApplied, meta.True, meta.True),
		"commit a was replaced by commit b": source("b", v1.SourceApplied, meta.True, meta.True),
		"it was suspended":                  suspended,
		"it was deleted":                    nil,
	} {
		p, d := &ctl.Program{Out: io.Discard}, &Deployment{Source: starting.Key()}
		for _, o := range []meta.Object{starting, source("a", v1.SourceUnreachable, meta.False, meta.False)} {
			if !d.look(p, map[meta.Key]meta.Object{d.Source: o}) {
				t.Fatalf("the wait has ended with %+v: %v", o, d.err)
			}
		}
		if d.look(p, map[meta.Key]meta.Object{d.Source: last}) || (d.err == nil) != (want == "") ||
			d.err != nil && !strings.Contains(d.err.Error(), want) {
			t.Errorf("got %v, want %q", d.err, want)
		}
	}
}
