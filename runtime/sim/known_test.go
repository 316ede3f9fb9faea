package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
)

func (a app) withPassword(password string) app {
	a.change = func(s *v1.Service) { s.Spec.Env = v1.Env{{Name: "PASSWORD", Value: password}} }
	return a
}

func (s *appSite) hasPassword(service, want string) error {
	if tasks := s.tasksOf(service); len(tasks) != 1 || !tasks[0].Status.Ready || tasks[0].Spec.Env[0].Value != want {
		return fmt.Errorf("%s has no single ready task with the password %q", service, want)
	}
	return nil
}

func (s *appSite) says(want string) error {
	if got := s.set().Status.Conditions.Find(v1.ConditionApplied).Message; !strings.Contains(got, want) {
		return fmt.Errorf("message = %q, want %q in it", got, want)
	}
	return nil
}

func TestRevertBesideKnownFailureIsApplied(t *testing.T) {
	db, sign := app{name: "db", version: 1}, app{name: "sign", version: 1}
	s := runningSite(t, byGit, db, sign)
	must(t, s.ship(db.next(crashesAtStart)), s.until(5*time.Minute, func() error { return s.says("rolled back") }))
	second := sign.next("")
	must(t, s.ship(second), s.Run(7*time.Minute), s.serving("sign:2")())
	must(t, s.ship(second.next("")), s.Run(7*time.Minute), s.serving("sign:3")())
	must(t, s.ship(second), s.Run(2*time.Minute), s.serving("db:1", "sign:2")())
}

func TestKnownFailureIsLeftOut(t *testing.T) {
	for _, way := range []string{byGit, byKiosk, byBundle} {
		t.Run(way, func(t *testing.T) {
			db, sign := app{name: "db", version: 1, volume: true}, app{name: "sign", version: 1}
			till := app{name: "till", version: 1, dependsOn: []v1.Dependency{{Service: "db"}}}
			s := runningSite(t, way, db, sign, till.withPassword("old"))
			db = db.next(crashesAtStart)
			must(t, s.ship(db), s.until(5*time.Minute, func() error { return s.says("rolled back") }))

			// The first commit comes while the rollback is still under way.
			must(t, s.ship(till.withPassword("new")), s.Run(2*time.Minute), s.hasPassword("till", "new"), s.serving("db:1")())
			s.builds["db:1"].starts, s.builds["db:2"].starts = 0, 0
			s.managers.ReplaceLeader()
			must(t, s.ship(till.withPassword("newer")), s.Run(10*time.Minute), s.hasPassword("till", "newer"))
			must(t, s.reports(v1.SourceUnhealthy, true)(), s.says("without its changes to service/db,"))

			// The rest of a commit is judged, and rolled back, by itself.
			sign = sign.next(crashesAtStart)
			must(t, s.ship(sign), s.Run(5*time.Minute), s.serving("sign:1")(), s.says("service sign"))
			must(t, s.ship(sign.next("")), s.Run(2*time.Minute), s.serving("sign:3")(), s.neverStarted("db:1", "db:2"))

			if way != byGit { // bringing the same manifests again is a request
				must(t, s.ship(till.withPassword("newest")), s.Run(5*time.Second))
				must(t, s.ship(), s.Run(5*time.Minute), s.serving("db:1", "sign:3")(), s.hasPassword("till", "newest"))
				if s.builds["db:2"].starts == 0 {
					t.Error("db:2 was not tried again on request")
				}
			}
			must(t, s.ship(db.next("")), s.Run(2*time.Minute), s.serving("db:3")(), s.reports(v1.SourceApplied, true)())
		})
	}
}

func TestRollbackNamesUndonePassword(t *testing.T) {
	till, sign := app{name: "till", version: 1}, app{name: "sign", version: 1}
	s := runningSite(t, byGit, sign, till.withPassword("old"))
	must(t, s.ship(sign.next(crashesAtStart), till.withPassword("new")))
	must(t, s.until(5*time.Minute, func() error { return s.says("rolled back") }), s.says("PASSWORD of service/till"))
}

func TestRollbackNamesWhatAnEarlierOneKept(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true}, app{name: "sign", version: 1}
	s := runningSite(t, byGit, db, sign)
	sign = sign.next(crashesAtStart)
	must(t, s.ship(db.next(""), sign), s.Run(10*time.Minute), s.ship(sign.next(crashesAtStart)), s.Run(5*time.Minute))
	must(t, s.serving("db:2", "sign:1")(), s.says("commit 3"), s.says("rolled back to commit 1, except for service/db"))
}

// The next commit does not change the kept service, and so is not judged by it.
func TestKeptServiceGoesBackAfterNextCommit(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true, unchecked: true}, app{name: "sign", version: 1}
	s := runningSite(t, byGit, db, sign)
	sign = sign.next(crashesAtStart)
	must(t, s.ship(db.next(crashesSoon), sign), s.until(5*time.Minute, func() error { return s.says("except for service/db") }))
	must(t, s.ship(sign.next("")), s.Run(15*time.Minute), s.serving("db:1", "sign:3")())
}

// sync submits the head of the repository as gitops sync does. Git is away meanwhile, since its model knows no requests.
func (s *appSite) sync(t *testing.T, retry bool) error {
	s.outage(byGit, time.Hour)
	s.serveGit()
	source, err := s.store.Get(t.Context(), meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"})
	if err != nil {
		return err
	}
	v := s.set().Spec.Wanted
	v.Name, v.Retry, v.Request = s.commit.Hash, true, s.now.String()
	v.Whole = retry
	s.check.writer = nil
	defer s.publish()
	from := sets.Source{Set: s.set().Metadata.Name, Owner: source}
	_, err = s.sets(s.store).Submit(t.Context(), sets.Request{Source: from, Version: v, Objects: s.commit.Objects})
	return err
}

func TestFirstSyncRetriesOnlyTheFailedCommit(t *testing.T) {
	db, till := app{name: "db", version: 1, volume: true}, app{name: "till", version: 1}
	s := runningSite(t, byGit, db, till.withPassword("old"))
	retries := func(when string, want bool) {
		t.Helper()
		s.builds["db:2"].starts = 0
		must(t, s.sync(t, strings.HasSuffix(when, "--retry")), s.Run(5*time.Minute), s.serving("db:1")())
		if got := s.builds["db:2"].starts > 0; got != want {
			t.Fatalf("%s: retried = %t, want %t", when, got, want)
		}
	}
	must(t, s.ship(db.next(crashesAtStart)), s.Run(5*time.Minute))
	retries("the failed commit", true)
	s.outage(byGit, 0)
	must(t, s.ship(till.withPassword("new")), s.Run(time.Minute), s.hasPassword("till", "new"))
	must(t, s.says("gitops sync --retry"))
	retries("after a webhook", false)
	must(t, s.ship())
	retries("a commit with the same manifests", false)
	retries("its second sync", true)
	must(t, s.hasPassword("till", "new"), s.ship(till.withPassword("newer")))
	retries("a new commit with --retry", true)
	s.outage(byGit, 0)
	must(t, s.hasPassword("till", "newer"), s.ship(till.withPassword("newest")), s.Run(time.Minute))
	retries("after a webhook, with --retry", true)
}

func TestOwnRollbackNamesUndonePassword(t *testing.T) {
	till := app{name: "till", version: 1}
	s := runningSite(t, byApply, till.withPassword("old"))
	must(t, s.ship(till.next(crashesAtStart).withPassword("new")), s.Run(10*time.Minute), s.hasPassword("till", "old"))
	if got := s.check.services["till"].Status.Rollout.Message; !strings.HasSuffix(got, "earlier values again: PASSWORD") {
		t.Errorf("message = %q, want it to name the password", got)
	}
}

func TestPreviewSaysWhatIsLeftOut(t *testing.T) {
	db, till := app{name: "db", version: 1, volume: true}, app{name: "till", version: 1}
	s := runningSite(t, byGit, db, till.withPassword("old"))
	leavesOut := func(want bool) {
		t.Helper()
		plan, err := s.sets(s.store).Preview(t.Context(), sets.Request{Source: sets.Source{Set: s.set().Metadata.Name}, Objects: s.commit.Objects})
		must(t, err)
		got := fmt.Sprint(plan.Findings)
		if strings.Contains(got, "service/db: is left out") != want || want && strings.Contains(got, "again") {
			t.Errorf("findings = %s, want left out = %t", got, want)
		}
	}
	must(t, s.ship(db.next(crashesAtStart)), s.Run(5*time.Minute))
	leavesOut(false) // a sync of the failed commit retries it
	s.outage(byGit, time.Hour)
	must(t, s.ship(till.withPassword("new")))
	leavesOut(true)
}
