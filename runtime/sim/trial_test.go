package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// changeOnTrial edits a service, as apply --confirm does.
func changeOnTrial(t *testing.T, w *Cluster, name string, within time.Duration, edit func(*v1.Service)) {
	t.Helper()
	was := w.check.services[name]
	next := meta.CloneOf(was)
	edit(next)
	trial := meta.New[v1.Trial]("t1")
	trial.Spec.Within = meta.Duration(within)
	trial.Spec.Before = []v1.TrialObject{{Kind: "Service", Name: name, Was: v1.TemplateHash(was), Is: v1.TemplateHash(next)}}
	must(t, trial.Spec.SetChanges([]v1.TrialChange{{Was: was, Is: next}}))
	must(t, w.User(store.CreateOp(trial), store.UpdateOp(next)))
}

func TestUndoneTrialRepeatsNoMigration(t *testing.T) {
	for name, c := range map[string]struct{ before, tried bug }{
		"both complete":              {},
		"the tried one fails":        {tried: crashesAtStart},
		"the earlier one had failed": {before: crashesAtStart},
	} {
		t.Run(name, func(t *testing.T) {
			migrate := app{name: "migrate", version: 1, oneShot: true}
			till := app{name: "till", version: 1, dependsOn: []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}}
			s := runningSite(t, byApply, migrate, till)
			migrate = migrate.next(c.before)
			must(t, s.ship(migrate), s.Run(time.Minute))
			earlier, tried := s.builds[migrate.image()], &build{app: migrate.next(c.tried), site: s, released: s.now}
			s.builds[tried.image()] = tried
			changeOnTrial(t, s.Cluster, "migrate", time.Minute, func(svc *v1.Service) { svc.Spec.Image = tried.image() })
			must(t, s.Run(30*time.Second))
			earlier.starts = 0
			must(t, s.Run(3*time.Minute), s.serving("till:1")())

			svc, hadCompleted := s.check.services["migrate"], c.before == ""
			if tried.starts == 0 || svc.Spec.Image != migrate.image() {
				t.Fatalf("the service has %s after %d starts on trial, want it tried and undone", svc.Spec.Image, tried.starts)
			}
			if ranAgain := earlier.starts > 0; ranAgain == hadCompleted || v1.HasToComplete(svc) == hadCompleted {
				t.Errorf("ran again = %t, has to complete = %t, want both %t", ranAgain, v1.HasToComplete(svc), !hadCompleted)
			}

			tried.starts = 0
			again := meta.CloneOf(svc)
			again.Spec.Image = tried.image()
			must(t, s.User(store.UpdateOp(again)), s.Run(time.Minute))
			if tried.starts == 0 {
				t.Error("the migration does not run when it is applied again")
			}
		})
	}
}

func TestUndoneTrialRunsAPendingMigration(t *testing.T) {
	db := app{name: "db", version: 1}
	migrate := app{name: "migrate", version: 1, oneShot: true, dependsOn: []v1.Dependency{{Service: "db"}}}
	till := app{name: "till", version: 1, dependsOn: []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}}
	s := runningSite(t, byApply, db, migrate, till)
	must(t, s.ship(db.next(crashesAtStart), migrate.next("")), s.Run(3*time.Minute), s.neverStarted("migrate:2"))
	changeOnTrial(t, s.Cluster, "migrate", time.Minute, func(svc *v1.Service) {
		svc.Spec.Args, svc.Spec.DependsOn = []string{"-dry-run"}, nil
	})
	must(t, s.Run(30*time.Second))
	s.builds["migrate:2"].starts = 0
	must(t, s.Run(2*time.Minute), s.ship(db.next("").next("")), s.Run(3*time.Minute))
	if starts := s.builds["migrate:2"].starts; starts != 1 {
		t.Errorf("the migration that had never run was started %d times, want once", starts)
	}
}
