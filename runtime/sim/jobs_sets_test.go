package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/store"
)

// A job in git runs once, through drift correction and rollbacks, and decides whether its commit is healthy.
func TestJobsFromGit(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: 300 * time.Millisecond})
	l, ttl := watchJobs(w), int64(1)
	job := func(name, lasts, exits string) *v1.Job {
		return simJob(name, lasts, exits, func(s *v1.JobSpec) { s.BackoffLimit, s.TTLSecondsAfterFinished = number(0), &ttl })
	}
	source := meta.New[v1.GitSource]("site")
	source.Spec = v1.GitSourceSpec{URL: "https://git.example.org/site.git", Prune: true, OnFailure: v1.SourceRollback}
	push := func(hash string, d time.Duration, jobs ...meta.Object) v1.SetStatus {
		t.Helper()
		w.Head = &Commit{Hash: hash, Objects: append(jobs, Service("web", "hello:1", 1, nil), Service("db", "hello:1", 1, nil))}
		if len(l.starts) == 0 {
			w.mustCommit(store.Op{Verb: store.Put, Key: source.Key(), Object: source, Guard: store.Any})
		}
		if err := l.run(d); err != nil {
			t.Fatal(err)
		}
		set, err := w.sets(w.store).Get(t.Context(), v1.GitSetPrefix+"site")
		if err != nil {
			t.Fatal(err)
		}
		return set.Status
	}
	healthy := func(st v1.SetStatus) bool { return st.Conditions.Find(v1.ConditionHealthy).Status == meta.True }

	if st := push("1", 20*time.Minute, job("one", "30m", "0")); healthy(st) || len(st.Failed) > 0 {
		t.Fatalf("while the job runs: %+v", st)
	}
	if st := push("1", time.Hour, job("one", "30m", "0")); !healthy(st) || st.Good.Name != "1" {
		t.Fatalf("after the job: %+v", st)
	}
	l.want(t, "one", v1.ConditionComplete, 1)

	st := push("2", 20*time.Minute, job("two", "1s", "0"), job("bad", "20s", "1"))
	if st.Applied.Name != "1" || !healthy(st) || len(st.Failed) != 1 || !strings.Contains(st.Failed[0].Message, "job bad: 1 attempt has failed") {
		t.Fatalf("after a job has failed: %+v", st)
	}
	l.want(t, "one", v1.ConditionComplete, 1)

	// Each later revision runs the failed job once more, and may correct it.
	push("again", time.Hour, job("two", "1s", "0"), job("bad", "20s", "1"), meta.New[v1.Config]("other"))
	l.want(t, "bad", v1.ConditionFailed, 2)
	if st = push("corrected", time.Hour, job("two", "1s", "0"), job("bad", "20s", "0")); st.Good.Name != "corrected" {
		t.Fatalf("after a correction of the failed job: %+v", st)
	}
	l.want(t, "bad", v1.ConditionComplete, 3)

	st = push("3", 20*time.Minute, job("two", "1s", "0"), job("bad", "30s", "0"))
	if refusal := st.Conditions.Find(v1.ConditionApplied).Message; !strings.Contains(refusal, "give the job a new name") {
		t.Fatalf("after a change of a template: %q", refusal)
	}

	if st = push("4", time.Hour, job("two", "1s", "0"), job("good", "1s", "0")); !healthy(st) || st.Good.Name != "4" || len(l.jobs) != 4 {
		t.Fatalf("after the repair there are %d jobs: %+v", len(l.jobs), st)
	}
	l.want(t, "two", v1.ConditionComplete, 1)
	l.want(t, "good", v1.ConditionComplete, 1)

	push("revert", time.Hour, job("one", "30m", "0"))
	l.want(t, "one", v1.ConditionComplete, 1)

	// Neither a rollback nor a later commit cuts a job short, or takes its Config.
	config, long := meta.New[v1.Config]("long"), job("long", "30m", "0")
	long.Spec.Mounts = []v1.Mount{{Config: "long", Path: "/etc/long"}}
	if st = push("5", 10*time.Minute, config, long, job("worse", "20s", "1")); st.Applied.Name != "revert" {
		t.Fatalf("after a job has failed beside one that runs: %+v", st)
	}
	if st = push("6", 10*time.Minute); st.Applied.Name != "6" || l.jobs["long"] == nil {
		t.Fatalf("after a commit without the job that runs: %+v", st)
	}
	push("7", time.Hour, config, long)
	l.want(t, "long", v1.ConditionComplete, 1)

	var many []meta.Object
	for i := range 24 {
		many = append(many, job(fmt.Sprint("many-", i), "1s", "0"))
	}
	push("8", time.Hour, many[:12:12]...)
	if st = push("9", time.Hour, many[12:]...); len(l.jobs) != 12+10 {
		t.Errorf("%d jobs are kept: %+v", len(l.jobs), st)
	}
}

// A kiosk submits its directory at each boot. Its job runs at the first one only, also after its time to live.
func TestJobOfAKiosk(t *testing.T) {
	l, run := calm(t, 1)
	ttl := int64(1)
	for _, version := range []string{"1", "1", "2"} {
		job := simJob("a", "5s", "0", func(s *v1.JobSpec) { s.TTLSecondsAfterFinished = &ttl })
		_, err := l.w.sets(l.w.store).Submit(t.Context(), sets.Request{Source: sets.Source{Set: v1.KioskSet, OnFailure: v1.SourceRollback},
			Objects: []meta.Object{job, Service("web", "hello:"+version, 1, nil)}, Version: v1.SetVersion{Name: version, Prune: true, Retry: true}})
		if err != nil {
			t.Fatal(err)
		}
		l.w.check.writer = nil
		l.w.publish()
		run(10 * time.Minute)
		l.want(t, "a", v1.ConditionComplete, 1)
		l.w.PowerCut(time.Minute, 0)
		run(2 * time.Minute)
	}
	plan, err := l.w.sets(l.w.store).Preview(t.Context(), sets.Request{Source: sets.Source{Set: v1.KioskSet},
		Objects: []meta.Object{Service("web", "hello:2", 1, nil)}, Version: v1.SetVersion{Name: "3", Prune: true}})
	if err != nil || !plan.IsEmpty() {
		t.Errorf("the preview of a revision without the job, which is kept: %+v, %v", plan.Steps, err)
	}
}
