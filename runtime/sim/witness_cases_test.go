package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// witnessing returns a witness at a site whose first release has passed its probation.
func witnessing(t *testing.T, seed uint64, way string, apps ...app) *witness {
	t.Helper()
	w := newWitness(newAppSite(seed, way))
	must(t, w.ship(apps...), w.Run(v1.DefaultMonitor+time.Minute))
	return w
}

// The failed update of a dependency holds up a service only as long as its old version is of any use.
func TestWitnessOfFixBehindFailedUpdate(t *testing.T) {
	for oldBug, want := range map[bug]string{"": "till:1", hangsLate: "till:2"} {
		db := app{name: "db", version: 1, volume: true}
		till := app{name: "till", version: 1, bug: oldBug, needs: "db", dependsOn: []v1.Dependency{{Service: "db"}}}
		w := witnessing(t, 1, byApply, db, till)
		w.pass(lateBugTime)
		db.version, db.bug = 2, crashesAtStart
		till.version, till.bug = 2, ""
		must(t, w.ship(db, till), w.Run(10*time.Minute), w.serving("db:1", want)(), w.verdict())
	}
}

// The last status of a task says that it is ready, while its node is off and for a moment after its return.
func TestWitnessOfReturningNodes(t *testing.T) {
	for seed := range uint64(8) {
		w := witnessing(t, seed, byGit, app{name: "db", version: 1, volume: true})
		for i := range w.nodes {
			w.Reboot(i, 90*time.Second)
		}
		if seed%2 == 0 { // a cold start
			w.PowerCut(time.Second, 0)
		}
		must(t, w.Run(5*time.Minute), w.serving("db:1")(), w.verdict())
	}
}

// Releases after which the last good version of a service has to serve again, whatever becomes of the others.
func TestWitnessOfEntangledFailures(t *testing.T) {
	db := func(version int, b bug, schema int) app {
		return app{name: "db", version: version, bug: b, volume: true, data: "files", schema: schema}
	}
	till := func(version int, b bug, needs string) app {
		return app{name: "till", version: version, bug: b, volume: true, needs: needs}
	}
	for name, c := range map[string]struct {
		needs    string
		bankAway time.Duration
		release  []app
	}{
		"each crash takes a client down": {needs: "db", release: []app{db(2, crashesSoon, 1)}},
		"another has no way back":        {release: []app{db(2, hangsSoon, 2), till(2, hangsSoon, "")}},
		"the first update meets an outage": {
			needs: bank, bankAway: time.Minute, release: []app{till(2, neverAnswers, bank)},
		},
	} {
		for _, way := range []string{byGit, byApply} {
			t.Run(name+" by "+way, func(t *testing.T) {
				w := witnessing(t, 1, way, db(1, "", 1), till(1, "", c.needs))
				w.outage(bank, c.bankAway)
				must(t, w.Run(30*time.Second), w.ship(c.release...), w.Run(repairTime))
				w.awaitRepair()
				must(t, w.verdict(), w.serving("till:1")())
			})
		}
	}
}

// A message that is due does not take along the recovery of a service that is between two outages.
func TestShortRecoveryIsNotPosted(t *testing.T) {
	s := runningSite(t, byApply, app{name: "till", version: 1}, app{name: "sign", version: 1})
	must(t, s.notify(v1.TopicService))
	s.outage("sign", 2*time.Minute)
	s.outage("till", 2*time.Minute+20*time.Second)
	must(t, s.Run(2*time.Minute+40*time.Second), s.serving("till:1")())
	s.outage("till", time.Hour)
	must(t, s.Run(5*time.Minute), s.heard("Failure sign Unavailable, Failure till Unavailable", "Recovery sign Recovered")())
}

// A release renames the database, and one half of it fails. The other half stays, and the two find each other.
func TestWitnessOfRenameInFailedRelease(t *testing.T) {
	for _, c := range []struct {
		db, till bug
		want     []string
	}{
		{db: crashesSoon, want: []string{"db:1", "till:2"}},
		{till: exitsZero, want: []string{"db:2", "till:1"}},
	} {
		db := app{name: "db", version: 1, volume: true}
		till := app{name: "till", version: 1, volume: true, dependsOn: []v1.Dependency{{Service: "db"}}}
		w := witnessing(t, 1, byGit, db, till)
		db.version, db.bug, db.renamed = 2, c.db, true
		till.version, till.bug = 2, c.till
		must(t, w.ship(db, till), w.Run(15*time.Minute))
		w.PowerCut(time.Second, 0)
		must(t, w.Run(5*time.Minute), w.serving(c.want...)(), w.verdict())
	}
}

// To the cluster a renamed service is a new one, which has not failed while the update that it waits for may succeed.
func TestRenameBehindStuckUpdateIsPostedAtItsDeadline(t *testing.T) {
	api := app{name: "api", version: 1}
	till := app{name: "till", version: 1, dependsOn: []v1.Dependency{{Service: "api"}}}
	w := witnessing(t, 1, byApply, api, till)
	api.version, api.bug = 2, neverAnswers
	till.version, till.renamed = 2, true
	must(t, w.ship(api, till), w.Run(8*time.Minute))
	w.managers.ReplaceLeader()
	must(t, w.Run(8*time.Minute))
	if r := w.check.services["api"].Status.Rollout; r.Phase != v1.RolloutProgressing || r.Failed {
		t.Fatalf("rollout = %+v, want its deadline to begin again with the leader", r)
	}
	must(t, w.Run(4*time.Minute), w.verdict())
	if r := w.records["till"]; len(r.posted) == 0 && !r.serves {
		t.Errorf("nothing is posted: %s", w.statusOf("till"))
	}
}

// A renamed service that waits for a failed update has no old tasks to serve meanwhile, so the office has to know.
func TestRenameBehindFailedUpdateIsPosted(t *testing.T) {
	db := app{name: "db", version: 1, volume: true}
	till := app{name: "till", version: 1, dependsOn: []v1.Dependency{{Service: "db"}}}
	w := witnessing(t, 1, byApply, db, till)
	db.version, db.bug = 2, exitsZero
	till.version, till.renamed = 2, true
	must(t, w.ship(db, till), w.Run(2*time.Minute))
	if len(w.records["till"].posted) == 0 {
		t.Errorf("nothing is posted: %s", w.statusOf("till"))
	}
}

// The database has migrated with a release whose other half never ran. Only that version can read its data.
func TestWitnessOfSkippedRelease(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true, data: "files", schema: 1}, app{name: "sign", version: 1}
	w := witnessing(t, 1, byGit, db, sign)
	w.losesImages = true
	db.version, db.schema = 2, 2
	sign.version, sign.imageDelay = 2, time.Hour
	must(t, w.ship(db, sign), w.Run(7*time.Minute))
	db.version, db.bug = 3, crashesAtStart
	sign.version, sign.imageDelay = 3, 0
	must(t, w.ship(db, sign), w.Run(repairTime), w.serving("db:2")(), w.verdict())
}

// A rollback that meets an outage does not go further back, to a version that was withdrawn or is too old.
func TestFailedRollbackSkipsNothing(t *testing.T) {
	for _, versions := range [][]int{{2}, {2, 1}} {
		till := app{name: "till", version: 1, volume: true, needs: bank}
		w := witnessing(t, 1, byGit, till)
		for _, till.version = range versions {
			must(t, w.ship(till), w.Run(v1.DefaultMonitor+time.Minute))
		}
		want := till.image()
		till.version, till.bug = 3, crashesAtStart
		w.outage(bank, 4*time.Minute)
		must(t, w.ship(till), w.Run(repairTime), w.serving(want)())
	}
}

// runsAlone returns a condition: these versions answer, and no service is left under their other names.
func (w *witness) runsAlone(images ...string) func() error {
	return allOf(w.serving(images...), func() error {
		for _, image := range images {
			if name := w.builds[image].name; len(w.servicesOf(name)) != 1 {
				return fmt.Errorf("%s does not run alone: %s", image, w.statusOf(name))
			}
		}
		return nil
	})
}

// A renamed service that runs between two crashes does not outlast a rollback, not even beside its old self.
func TestWitnessOfCrashingRename(t *testing.T) {
	for _, absence := range []time.Duration{0, 150 * time.Second, 190 * time.Second} { // the managers return between two crashes
		db, till, sign := app{name: "db", version: 1, volume: true}, app{name: "till", version: 1}, app{name: "sign", version: 1}
		d := &shopDay{witness: witnessing(t, 1, byGit, db, till, sign)}
		db.version = 2 // it touches data, so the rollback keeps what works
		till.version, till.bug = 2, hangsSoon
		sign.version, sign.bug, sign.renamed = 2, crashesSoon, true
		must(t, d.ship(db, till, sign), d.Run(15*time.Second))
		d.UnplugManagers(absence)
		for _, n := range d.nodes {
			d.reportOnReturn(n)
		}
		must(t, d.Run(repairTime), d.runsAlone("sign:1")(), d.verdict())
	}
}

// A rollback keeps a renamed writer that has not failed yet. When that fails too, it goes back under its old name.
func TestKeptRenameGoesBack(t *testing.T) {
	for _, way := range []string{byGit, byKiosk, byBundle} {
		db := app{name: "db", version: 1, volume: true}
		till := app{name: "till", version: 1, volume: true, liveness: true, needs: "db"}
		till.dependsOn = []v1.Dependency{{Service: "db"}}
		w := witnessing(t, 1, way, db, till, app{name: "sign", version: 1})
		db.version, db.bug, db.renamed = 2, crashesSoon, true
		till.version, till.bug, till.renamed = 2, hangsSoon, true
		must(t, w.ship(db, till), w.Run(repairTime), w.runsAlone("db:1", "till:1")(), w.verdict())
	}
}

// The first rollback keeps a renamed writer, meets an outage and is given up. The second one can still take it back.
func TestKeptRenameGoesBackAfterFailedRollback(t *testing.T) {
	db, till := app{name: "db", version: 1, volume: true}, app{name: "till", version: 1, volume: true, needs: bank}
	w := witnessing(t, 1, byGit, db, till)
	db.version, db.bug, db.renamed = 2, hangsSoon, true
	till.version, till.bug = 2, exitsZero
	w.outage(bank, 7*time.Minute)
	must(t, w.ship(db, till), w.Run(repairTime), w.runsAlone("db:1", "till:1")(), w.verdict())
	if w.set().Status.Retry == nil {
		t.Error("the first rollback was never given up")
	}
}

// A renamed writer that works stays with its data through a short outage after the rollback that has kept it.
func TestKeptRenameOutlastsOutage(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true, needs: bank}, app{name: "sign", version: 1}
	w := witnessing(t, 1, byGit, db, sign)
	starts := w.builds["db:1"].starts
	db.version, db.renamed = 2, true
	sign.version, sign.bug = 2, crashesAtStart
	must(t, w.ship(db, sign), w.Run(2*time.Minute), w.serving("db:2", "sign:1")())
	w.outage(bank, 45*time.Second)
	must(t, w.Run(repairTime), w.runsAlone("db:2", "sign:1")(), w.verdict())
	if n := w.builds["db:1"].starts - starts; n > 0 {
		t.Errorf("db:1 has started %d times on the data of db:2", n)
	}
}

// A rollback restores a service whose probation was not over when it was renamed. That it cannot read the data by now
// is a failure of the rollback, and no reason to go further back.
func TestFailedRollbackOfRenameGoesForward(t *testing.T) {
	till := app{name: "till", version: 1, volume: true, data: "sales", schema: 1, needs: bank}
	w := witnessing(t, 1, byGit, till, app{name: "sign", version: 1})
	till.version, till.renamed = 2, true
	must(t, w.ship(till), w.Run(2*time.Minute))
	till.version, till.renamed, till.schema = 3, false, 2
	must(t, w.ship(till), w.Run(2*time.Minute))
	w.outage(bank, 2*time.Minute)
	must(t, w.Run(repairTime), w.runsAlone("till:3")(), w.verdict())
}

// A rename is still on probation when the next release is rolled back in part. When it fails, it goes back alone.
func TestEarlierRenameGoesBack(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, data: "files", schema: 1}
	till, sign := app{name: "till", version: 1, volume: true}, app{name: "sign", version: 1}
	w := witnessing(t, 1, byGit, db, till, sign)
	till.version, till.bug, till.renamed = 2, crashesSoon, true
	must(t, w.ship(till), w.Run(25*time.Second))
	db.version, db.schema = 2, 2
	sign.version, sign.bug = 2, crashesAtStart
	must(t, w.ship(db, sign), w.Run(repairTime), w.runsAlone("db:2", "till:1", "sign:1")(), w.verdict())
}

// After a failed rollback the services go back one by one. A renamed one that fails later needs the set for that.
func TestRenameGoesBackWhileHeld(t *testing.T) {
	db := app{name: "db", version: 1, volume: true}
	till, sign := app{name: "till", version: 1, volume: true, data: "sales", schema: 1, needs: "db"}, app{name: "sign", version: 1}
	w := witnessing(t, 1, byGit, db, till, sign)
	w.losesImages = true
	db.version, db.bug = 2, crashesSoon
	till.version, till.schema = 2, 2
	sign.version, sign.bug, sign.renamed, sign.imageDelay = 2, crashesSoon, true, 11*time.Minute
	must(t, w.ship(db, till, sign), w.Run(repairTime), w.runsAlone("db:1", "till:2", "sign:1")(), w.verdict())
}

// A till that crashes until its renamed database has taken over the volume is no reason for a rollback.
func TestSlowRenameIsNotRolledBack(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, stopTime: time.Minute}
	till := app{name: "till", version: 1, volume: true, needs: "db"}
	w := witnessing(t, 1, byGit, db, till)
	db.version, db.renamed, till.version = 2, true, 2
	must(t, w.ship(db, till), w.Run(repairTime), w.runsAlone("db:2", "till:2")(), w.verdict())
	if st := w.set().Status; len(st.Failed) > 0 || st.Retry != nil {
		t.Errorf("failed = %+v, retry = %+v, want no rollback", st.Failed, st.Retry)
	}
}

// An update is complete while its node is down, and its task first serves long after. The probation begins then.
func TestProbationBeginsWithService(t *testing.T) {
	till := app{name: "till", version: 1, volume: true, needs: bank, waits: true}
	w := witnessing(t, 1, byApply, till)
	till.version, till.bug = 2, crashesSoon
	w.outage(bank, 9*time.Minute)
	must(t, w.ship(till), w.Run(20*time.Second))
	w.Cut(slices.Index(w.nodes, w.byName[w.homes["till"]]), 2*time.Minute)
	must(t, w.Run(repairTime), w.serving("till:1")(), w.verdict())
}

// A migration has run, and the database fails before the till has its image. Only that version reads the data.
func TestMigratedServiceStays(t *testing.T) {
	for _, renamed := range []bool{false, true} {
		db := app{name: "db", version: 1, volume: true}
		migrate := app{name: "migrate", version: 1, oneShot: true, data: "sales", schema: 1, needs: "db"}
		migrate.dependsOn = []v1.Dependency{{Service: "db"}}
		till := app{name: "till", version: 1, hostPath: true, data: "sales", schema: 1, needs: "db", waits: true}
		till.dependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
		w := witnessing(t, 1, byGit, db, migrate, till)
		w.losesImages = true
		db.version, db.bug = 2, hangsSoon
		migrate.version, migrate.schema = 2, 2
		till.version, till.schema, till.renamed, till.imageDelay = 2, 2, renamed, 8*time.Minute
		must(t, w.ship(db, migrate, till), w.Run(repairTime), w.runsAlone("db:1", "till:2")(), w.verdict())
	}
}

// A rollback keeps a database, which then goes back by itself. It does so again when a later rollback restores it.
func TestRestoredFailureGoesBackAgain(t *testing.T) {
	for _, b := range []bug{crashesSoon, hangsSoon} {
		db, sign := app{name: "db", version: 1, volume: true}, app{name: "sign", version: 1}
		w := witnessing(t, 1, byGit, db, sign)
		db.version, db.bug = 2, b
		sign.version, sign.bug = 2, crashesAtStart
		must(t, w.ship(db, sign), w.Run(15*time.Minute), w.serving("db:1", "sign:1")())
		db.version, db.bug = 3, exitsZero
		sign.version, sign.bug = 3, ""
		must(t, w.ship(db, sign), w.Run(repairTime), w.serving("db:1")(), w.verdict())
	}
}

// Two bad releases arrive while all nodes are away. The first one has never run, so it is none to return to.
func TestReleaseThatNeverRanIsNotGood(t *testing.T) {
	db, sign := app{name: "db", version: 1, volume: true}, app{name: "sign", version: 1, volume: true}
	d := &shopDay{witness: witnessing(t, 1, byGit, db, sign)}
	d.UnplugManagers(5 * time.Minute)
	for _, n := range d.nodes {
		d.reportOnReturn(n)
	}
	db.version = 2
	sign.version, sign.bug, sign.renamed = 2, crashesAtStart, true
	must(t, d.ship(db, sign), d.Run(time.Minute))
	if c := d.set().Status.Conditions.Find(v1.ConditionHealthy); c.Reason != "NodeDown" {
		t.Fatalf("condition = %+v, want the release to wait for its nodes", c)
	}
	sign.version = 3
	must(t, d.ship(sign), d.Run(repairTime), d.runsAlone("sign:1")(), d.verdict())
}

// A renamed till waits for a migration, which waits for the update of a database that has been rolled back.
func TestRenameBehindHeldMigrationIsPosted(t *testing.T) {
	db := app{name: "db", version: 1, volume: true}
	migrate := app{name: "migrate", version: 1, oneShot: true, dependsOn: []v1.Dependency{{Service: "db"}}}
	till := app{name: "till", version: 1}
	till.dependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
	w := witnessing(t, 1, byApply, db, migrate, till)
	db.version, db.bug = 2, exitsZero
	migrate.version = 2
	till.version, till.renamed = 2, true
	must(t, w.ship(db, migrate, till), w.Run(3*time.Minute))
	if len(w.records["till"].posted) == 0 {
		t.Errorf("nothing is posted: %s", w.statusOf("till"))
	}
}
