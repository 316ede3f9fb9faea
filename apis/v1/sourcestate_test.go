package v1

import (
	"testing"

	"warren.io/warren/apis/meta"
)

// judged returns conditions of which Healthy is True, as it also is after a rollback.
func judged(reason, message string) meta.Conditions {
	applied := meta.Condition{Type: ConditionApplied, Status: meta.False, Reason: reason, Message: message}
	if reason == SourceApplied {
		applied.Status = meta.True
	}
	return meta.Conditions{applied, {Type: ConditionHealthy, Status: meta.True}}
}

func verdictOf(s SourceState) string {
	switch {
	case s.Applied.Status == "":
		return "unknown"
	case s.Healthy.Status == meta.True:
		return "healthy " + s.Revision
	case s.Failed:
		return "failed " + s.Revision
	}
	return "waiting " + s.Revision
}

func TestStateOfGitSource(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*GitSource)
		want   string
	}{
		"runs":         {func(*GitSource) {}, "healthy a"},
		"changed spec": {func(s *GitSource) { s.Metadata.Generation++ }, "unknown"},
		"requested":    {func(s *GitSource) { s.Metadata.Annotate(AnnotationSyncAt, "now") }, "unknown"},
		"next applied": {func(s *GitSource) { s.Status.Applied = "b" }, "unknown"},
		"rolled back":  {func(s *GitSource) { s.Status.Wanted, s.Status.Conditions = "b", judged(SourceUnhealthy, "") }, "failed b"},
		"on trial":     {func(s *GitSource) { s.Status.Conditions = judged(SourceUnconfirmed, "b runs") }, "waiting a"},
		"taken back": {func(s *GitSource) {
			s.Status.Conditions, s.Status.Failed = judged(SourceUnconfirmed, "taken back"), []FailedRevision{{Message: "taken back"}}
		}, "failed a"},
		"failed before the request": {func(s *GitSource) {
			s.Metadata.Annotate(AnnotationSyncAt, "now")
			s.Status.Conditions = append(judged(SourceUnreachable, ""), SyncFailed("yesterday"))
		}, "unknown"},
		"failed at the request": {func(s *GitSource) {
			s.Metadata.Annotate(AnnotationSyncAt, "now")
			s.Status.Conditions = append(judged(SourceUnreachable, ""), SyncFailed("now"))
		}, "failed "},
	} {
		s := meta.New[GitSource]("site")
		s.Status = GitSourceStatus{Wanted: "a", Applied: "a", Conditions: judged(SourceApplied, "")}
		if c.change(s); verdictOf(StateOfGitSource(s)) != c.want {
			t.Errorf("%s: got %+v, want %s", name, StateOfGitSource(s), c.want)
		}
	}
}

func TestStateOfBundle(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Bundle, *Set)
		want   string
	}{
		"runs":           {func(*Bundle, *Set) {}, "healthy 7"},
		"next submitted": {func(_ *Bundle, s *Set) { s.Spec.Wanted = SetVersion{Number: 2, Name: "8"} }, "unknown"},
		"next applied":   {func(_ *Bundle, s *Set) { s.Spec.Wanted.Name = "8" }, "unknown"},
		"rolled back":    {func(_ *Bundle, s *Set) { s.Status.Conditions = judged(SourceUnhealthy, "") }, "failed 7"},
		"next refused": {func(b *Bundle, s *Set) {
			s.Spec.Wanted.Name, s.Status.Conditions, b.Status.Conditions = "8", judged(SourceRefused, "no"), judged(SourceRefused, "no")
		}, "failed 8"},
		"next damaged":    {func(b *Bundle, _ *Set) { b.Status.Conditions = judged(SourceRefused, "damaged") }, "failed "},
		"only images":     {func(b *Bundle, _ *Set) { b.Status.Number, b.Status.Objects = 8, 0 }, "healthy 8"},
		"without its set": {func(b *Bundle, _ *Set) { b.Status.Number = 8 }, "waiting 8"},
	} {
		b, set := meta.New[Bundle]("site"), meta.New[Set]("bundle.site")
		b.Status = BundleStatus{Number: 7, Objects: 1, Conditions: judged(SourceApplied, "")}
		set.Spec.Wanted, set.Status = SetVersion{Number: 1, Name: "7"}, SetStatus{Observed: 1, Conditions: judged(SourceApplied, "")}
		if c.change(b, set); verdictOf(StateOfBundle(b, set)) != c.want {
			t.Errorf("%s: got %+v, want %s", name, StateOfBundle(b, set), c.want)
		}
	}
}
