package resource

import (
	"io"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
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
			if !d.look(p, inputWith(o)) {
				t.Fatalf("the wait has ended with %+v: %v", o, d.err)
			}
		}
		if d.look(p, inputWith(last)) || (d.err == nil) != (want == "") ||
			d.err != nil && !strings.Contains(d.err.Error(), want) {
			t.Errorf("got %v, want %q", d.err, want)
		}
	}
}

func inputWith(objects ...meta.Object) health.Input {
	objects = slices.DeleteFunc(objects, func(o meta.Object) bool { return o == nil })
	return health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1), Now: ctltest.Noon}
}

// The condition Healthy lags when a service goes down later.
func TestDeploymentWaitsForItsServices(t *testing.T) {
	source := meta.New[v1.GitSource]("site")
	source.Status.Conditions = meta.Conditions{
		{Type: v1.ConditionApplied, Status: meta.True},
		{Type: v1.ConditionHealthy, Status: meta.True},
	}
	web := ctltest.Service("web", 1, 1, 1, 0)
	web.Metadata.Labels = map[string]string{v1.SetLabel: v1.GitSetPrefix + "site"}
	p, d := &ctl.Program{Out: io.Discard}, &Deployment{Source: source.Key()}
	for _, ready := range []bool{false, true} {
		d.look(p, inputWith(source, web, ctltest.Task("web-1-1", "web", ready)))
		if d.ended != ready || d.err != nil {
			t.Fatalf("with ready = %t: ended = %t, error = %v", ready, d.ended, d.err)
		}
	}
}
