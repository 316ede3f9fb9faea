package why

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// shop is a database, a migration that waits until that is ready, and web, which waits until the migration has completed.
type shop struct {
	*rig
	db func(*v1.Service) // changes the database, if it is not nil
}

func newShop(t *testing.T) *shop {
	s := &shop{rig: newRig(t)}
	s.apply("1", "1", "1")
	s.run("db-1-1", "migrate-1-1")
	s.ends("migrate-1-1", v1.TaskComplete)
	s.run("web-1-1")
	return s
}

// apply commits versions of the three services together.
func (s *shop) apply(db, migrate, web string) {
	s.t.Helper()
	op := func(name, version string, change func(*v1.Service)) store.Op {
		svc := meta.New[v1.Service](name)
		svc.Spec.Image, svc.Spec.Args = "hello:1@sha256:"+strings.Repeat("a", 64), []string{version}
		svc.Spec.Update = &v1.Update{FailureAction: v1.Rollback}
		if change != nil {
			change(svc)
		}
		return store.Op{Verb: store.Put, Key: svc.Key(), Object: svc, Guard: store.Any}
	}
	s.as("user root",
		op("web", web, func(x *v1.Service) {
			x.Spec.DependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
		}),
		op("migrate", migrate, func(x *v1.Service) {
			x.Spec.Restart.Policy, x.Spec.DependsOn = v1.RestartNever, []v1.Dependency{{Service: "db"}}
		}),
		op("db", db, s.db))
}

func (s *shop) ends(task string, phase v1.TaskPhase) {
	s.t.Helper()
	s.status(task, func(st *v1.TaskStatus) { st.Phase, st.Ready, st.PID, st.FinishedAt = phase, false, 0, s.now })
}

func (s *shop) has(tasks ...string) {
	s.t.Helper()
	all, _, err := s.mem.List(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	var names []string
	for _, o := range all {
		if t, ok := o.(*v1.Task); ok && t.Metadata.Deleted.IsZero() {
			names = append(names, t.Metadata.Name)
		}
	}
	if slices.Sort(names); !slices.Equal(names, tasks) {
		s.t.Fatalf("the tasks are %v, want %v", names, tasks)
	}
}

const (
	waitsForDB      = "service/migrate has not been updated yet: it waits for the update of service db"
	waitsForMigrate = "service/web has not been updated yet: it waits for the update of service migrate"
)

func TestUpdatesInOrder(t *testing.T) {
	s := newShop(t)
	s.apply("2", "2", "2")
	s.has("db-1-1", "db-1-2", "migrate-1-1", "web-1-1")
	s.says("Service", "migrate", waitsForDB+", until that is ready")
	s.says("Service", "web", waitsForMigrate+", until that is completed")
	s.run("db-1-2")
	s.run("migrate-1-2")
	s.has("db-1-2", "migrate-1-2", "web-1-1")
	s.says("Service", "migrate", "service/migrate is still running, and other services are waiting for it to complete: 0 of 1 tasks have completed")
	s.ends("migrate-1-2", v1.TaskComplete)
	s.has("db-1-2", "migrate-1-2", "web-1-1", "web-1-2")
}

func TestMigrationFailsLate(t *testing.T) {
	s := newShop(t)
	s.apply("1", "2", "1")
	s.run("migrate-1-2")
	s.ends("migrate-1-2", v1.TaskComplete)
	s.apply("2", "3", "2")
	s.run("db-1-2")
	s.run("migrate-1-3")
	s.now = s.now.Add(time.Hour)
	s.settle()
	s.ends("migrate-1-3", v1.TaskFailed)
	s.has("db-1-2", "migrate-1-4", "web-1-1")
	s.says("Service", "web", waitsForMigrate+", which has failed; fix that, or restart this service to continue without it")

	// The earlier migration fails against the new database, and gets another try when all is taken back.
	s.ends("migrate-1-4", v1.TaskFailed)
	s.apply("1", "2", "1")
	s.has("db-1-2", "db-1-3", "migrate-1-4", "web-1-1")
	s.run("db-1-3")
	s.has("db-1-3", "migrate-1-5", "web-1-1")
	s.ends("migrate-1-5", v1.TaskFailed)
	s.has("db-1-3", "migrate-1-6", "web-1-1") // it stands for the run of the first revision
	s.says("Task", "migrate-1-6", "task/migrate-1-6 was not run: its revision has completed before, and a rollback does not run it again")
}

func TestChangeAfterFailedDependency(t *testing.T) {
	s := newShop(t)
	s.apply("2", "2", "1")
	s.ends("db-1-2", v1.TaskFailed)
	s.has("db-1-1", "migrate-1-1", "web-1-1")
	s.says("Service", "migrate", waitsForDB+", which has failed; fix that, or restart this service to continue without it")
	s.apply("2", "3", "1")
	s.has("db-1-1", "migrate-1-2", "web-1-1")
}

func TestCanaryOfDependency(t *testing.T) {
	s := newShop(t)
	s.db = func(x *v1.Service) {
		x.Spec.Replicas, x.Spec.Update = new(2), &v1.Update{Strategy: v1.Canary, Steps: []v1.UpdateStep{{Percent: 50}}}
	}
	s.apply("1", "1", "1")
	s.run("db-2-2")
	s.apply("2", "2", "1")
	s.has("db-1-1", "db-1-3", "db-2-2", "migrate-1-1", "web-1-1")
	s.run("db-1-3")
	s.has("db-1-3", "db-2-2", "migrate-1-2", "web-1-1")
}

func TestRepairDuringPausedDependency(t *testing.T) {
	s := newShop(t)
	s.db = func(x *v1.Service) { x.Metadata.Annotate(v1.AnnotationPaused, "true") }
	s.apply("2", "2", "2")
	s.has("db-1-1", "migrate-1-1", "web-1-1")
	s.says("Service", "migrate", waitsForDB+", which is paused: a user paused it; to continue: warrenctl rollout resume service/db")
	s.ends("web-1-1", v1.TaskFailed)
	s.has("db-1-1", "migrate-1-1", "web-1-2")
	if o, err := s.mem.Get(t.Context(), serviceKey("migrate")); err != nil || o.(*v1.Service).Status.Completed != 1 {
		t.Errorf("an agent would not start web-1-2: %+v, %v", o, err)
	}
	s.node("n2", v1.NodeReady)
	s.node("n1", v1.NodeDown)
	s.has("db-1-2", "migrate-1-2", "web-1-3")
}
