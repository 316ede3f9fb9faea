package sets

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/policy"
)

func TestJobsThatABackupLacksAreHeld(t *testing.T) {
	job := func(name string) string {
		return "---\n{apiVersion: warren.io/v1, kind: Job, metadata: {name: " + name + "}, spec: {image: 'a:1'}}\n"
	}
	now := time.Now()
	before, after := now.Add(-time.Hour), now.Add(time.Hour)
	for name, c := range map[string]struct {
		backup, made time.Time
		wasCurrent   bool
		want         bool
	}{
		"a later commit":                 {backup: before, want: true},
		"a commit after an idle source":  {backup: before, wasCurrent: true},
		"an earlier bundle":              {backup: before, made: before, wasCurrent: true, want: true},
		"a later bundle":                 {backup: before, made: after},
		"a bundle at a clock that's off": {backup: after, made: after, want: true},
	} {
		s := newStore()
		get := func() *v1.Set {
			set, err := s.Get(t.Context(), v1.KioskSet)
			if err != nil {
				t.Fatal(err)
			}
			return set
		}
		submit := func(text string) {
			r := requestOf(t, v1.KioskSet, text)
			r.Version.Made = c.made
			if _, err := s.Submit(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		deploy := func(text string) {
			submit(text)
			record := func(st *v1.SetStatus, c sets.Commit) { st.Applied = c.Version }
			if err := s.Apply(t.Context(), sets.Job{Set: get(), Version: get().Spec.Wanted, Record: record}); err != nil {
				t.Fatal(err)
			}
		}
		deploy(job("old"))
		put(t, s, policy.MarkRecoveredSets([]meta.Object{get()}, c.backup, now)[0])
		if c.wasCurrent {
			submit(job("old"))
		}
		deploy(job("old") + job("unknown"))
		deploy(job("old") + job("unknown") + job("new"))
		jobs, _, err := list[v1.Job](t.Context(), s.Store)
		if err != nil || len(jobs) != 3 {
			t.Fatalf("%s: %d jobs, %v", name, len(jobs), err)
		}
		for _, j := range jobs {
			if want := c.want && j.Metadata.Name == "unknown"; j.Status.Held != want {
				t.Errorf("%s: job %s is held: %t, want %t", name, j.Metadata.Name, j.Status.Held, want)
			}
		}
	}
}
