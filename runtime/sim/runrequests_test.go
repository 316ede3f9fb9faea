package sim

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// composeSite has services of a Compose file without restart, whose images say what they do.
type composeSite struct {
	*Cluster
	t *testing.T
}

var composeImages = map[string]fake.Behavior{
	"server:1": {StopTime: 3 * time.Second}, "server:2": {}, "script:1": {Lives: 3 * time.Second},
	"broken:1": {Lives: time.Millisecond, ExitCode: 1},
}

func newComposeSite(t *testing.T, nodes int) composeSite {
	s := composeSite{New(Config{Seed: 1, Nodes: nodes, Lag: 200 * time.Millisecond}), t}
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior { return composeImages[task.Template.Image] }
	}
	return s
}

// apply writes a service, and waits for what follows.
func (s composeSite) apply(name, image string, change func(*v1.ServiceSpec)) {
	svc := Service(name, image, 1, nil)
	svc.Spec.Restart.Policy = v1.RestartOnFailure
	if change != nil {
		change(&svc.Spec)
	}
	scenario{s.Cluster}.compose(svc)
	svc.Metadata.Annotate(v1.AnnotationRunsOnce, "true")
	s.mustCommit(store.Op{Verb: store.Put, Key: svc.Key(), Object: svc, Guard: store.Any})
	s.wait()
}

func dependingOn(on ...v1.Dependency) func(*v1.ServiceSpec) {
	return func(s *v1.ServiceSpec) { s.DependsOn = on }
}

func (s composeSite) wait() { must(s.t, s.Run(5*time.Minute)) }

func (s composeSite) request(action v1.RunAction, services ...string) {
	s.RequestRun(action, nil, services...)
	s.wait()
}

// expect compares all tasks with their summaries and numbers of starts, like "Running 2".
func (s composeSite) expect(want map[string]string) {
	s.t.Helper()
	got := map[string]string{}
	for name, t := range s.check.tasks {
		got[name] = fmt.Sprint(v1.TaskSummary(t), " ", s.byName[t.Spec.Node].machine.Starts[fake.Incarnation(name, t.Metadata.UID)])
	}
	if !maps.Equal(got, want) {
		s.t.Fatalf("the tasks are %v, want %v", got, want)
	}
}

func (s composeSite) expectHealthy(service string) {
	s.t.Helper()
	all, _, err := s.store.List(context.Background())
	must(s.t, err)
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 0), Now: s.now}
	for _, a := range []health.Assessment{health.Assess(in, s.check.services[service]), health.AssessChange(in, s.check.services[service])} {
		if a.Health != health.Healthy {
			s.t.Fatalf("%s is %v: %s", service, a.Health, a.Message)
		}
	}
}

func (s composeSite) status(task string) v1.TaskStatus { return s.check.tasks[task].Status }

// nodeOf returns the number of the node of a task.
func (s composeSite) nodeOf(task string) int {
	for i, n := range s.nodes {
		if n.name == s.check.tasks[task].Spec.Node {
			return i
		}
	}
	return -1
}

func TestComposeServiceRunsOnce(t *testing.T) {
	s := newComposeSite(t, 1)
	s.apply("broken", "broken:1", nil)
	s.apply("retried", "broken:1", func(s *v1.ServiceSpec) { s.Restart.Policy, s.Restart.MaxAttempts = v1.RestartAlways, 2 })
	s.apply("kiosk", "server:1", dependingOn(v1.Dependency{Service: "broken", Condition: v1.DependsStarted}))
	s.expect(map[string]string{"broken-1-1": "Exited 1", "retried-1-1": "MaxAttempts 3", "kiosk-1-1": "Running 1"})
	s.PowerCut(10*time.Second, time.Second)
	s.wait()
	s.expect(map[string]string{"broken-1-1": "Exited 1", "retried-1-1": "MaxAttempts 3", "kiosk-1-1": "Running 2"})
	s.request(v1.RunStart, "broken", "retried", "kiosk")
	s.expect(map[string]string{"broken-1-1": "Exited 2", "retried-1-1": "MaxAttempts 6", "kiosk-1-1": "Running 2"})
}

func TestOnlyRunningComposeTaskIsLostWithItsNode(t *testing.T) {
	for image, want := range map[string]map[string]string{
		"script:1": {"app-1-1": "Completed 1"},
		"broken:1": {"app-1-1": "Exited 1"},
		"server:1": {"app-1-1": "Stopping 1", "app-1-2": "Running 1"},
	} {
		s := newComposeSite(t, 2)
		s.apply("app", image, nil)
		s.Reboot(s.nodeOf("app-1-1"), time.Hour)
		s.wait()
		s.expect(want)
		if image == "script:1" {
			s.expectHealthy("app")
			s.request(v1.RunStart, "app")
			s.expect(map[string]string{"app-1-1": "Stopping 1", "app-1-2": "Completed 1"})
		}
	}
}

func TestRunRequestsFollowDependencies(t *testing.T) {
	s, all := newComposeSite(t, 3), []string{"db", "migrate", "app"}
	s.apply("db", "server:1", nil)
	s.apply("migrate", "script:1", dependingOn(v1.Dependency{Service: "db"}))
	s.apply("app", "server:1", dependingOn(v1.Dependency{Service: "db", Restart: true}, v1.Dependency{Service: "migrate", Condition: v1.DependsCompleted}))
	inOrder := func(what string, first, second time.Time) {
		t.Helper()
		if second.Before(first) {
			t.Fatalf("%s by %s", what, first.Sub(second))
		}
	}

	s.request(v1.RunStop, all...)
	s.expect(map[string]string{"db-1-1": "Stopped 1", "migrate-1-1": "Completed 1", "app-1-1": "Stopped 1"})
	inOrder("db gets its signal too early", s.status("app-1-1").FinishedAt.Add(3*time.Second), s.status("db-1-1").FinishedAt)

	s.request(v1.RunStart, all...)
	s.expect(map[string]string{"db-1-1": "Running 2", "migrate-1-1": "Completed 2", "app-1-1": "Running 2"})
	inOrder("migrate starts before db", s.status("db-1-1").StartedAt, s.status("migrate-1-1").StartedAt)
	inOrder("app starts before its migration has ended", s.status("migrate-1-1").FinishedAt, s.status("app-1-1").StartedAt)

	for range health.ManyRestarts {
		s.RequestRun(v1.RunRestart, nil, "db", "app")
		must(t, s.Run(30*time.Second))
	}
	s.expect(map[string]string{"db-1-1": "Running 5", "migrate-1-1": "Completed 2", "app-1-1": "Running 5"})
	inOrder("app gets its signal too early", s.status("db-1-1").StartedAt.Add(3*time.Second), s.status("app-1-1").StartedAt)
	s.expectHealthy("db")
}

func TestEndedServiceRunsOnceAfterUpdateOfDependency(t *testing.T) {
	s := newComposeSite(t, 1)
	s.apply("db", "server:1", nil)
	s.apply("seed", "script:1", dependingOn(v1.Dependency{Service: "db", Restart: true}))
	s.apply("db", "server:2", nil)
	s.expect(map[string]string{"db-1-2": "Running 1", "seed-1-1": "Completed 1"})

	// As by up, which commits both at once.
	db, seed := meta.CloneOf(s.check.services["db"]), meta.CloneOf(s.check.services["seed"])
	db.Spec.Image = "server:1"
	v1.RequestRun(seed, v1.RunStart, nil)
	must(t, s.User(store.Op{Verb: store.Put, Key: db.Key(), Object: db, Guard: store.Any},
		store.Op{Verb: store.Put, Key: seed.Key(), Object: seed, Guard: store.Any}))
	s.wait()
	s.expect(map[string]string{"db-1-3": "Running 1", "seed-1-1": "Completed 2"})
	if s.status("seed-1-1").StartedAt.Before(s.status("db-1-3").StartedAt) {
		t.Fatal("seed has run against the old db")
	}
}

func TestRequestsDoNotWaitForWhatIsGone(t *testing.T) {
	s := newComposeSite(t, 1)
	s.apply("cache", "server:1", nil)
	s.apply("app", "server:1", dependingOn(v1.Dependency{Service: "cache", Condition: v1.DependsStarted}))
	s.request(v1.RunStop, "app")
	s.mustCommit(store.Op{Verb: store.Delete, Key: s.check.services["cache"].Key(), Guard: store.Any})
	s.request(v1.RunStart, "app")
	s.expect(map[string]string{"app-1-1": "Running 2"})

	s.apply("db", "script:1", nil)
	s.apply("app", "server:1", dependingOn(v1.Dependency{Service: "db", Restart: true}))
	s.request(v1.RunRestart, "app")
	s.expect(map[string]string{"db-1-1": "Completed 1", "app-1-1": "Running 3"})
}

func TestStoppedServiceHoldsUpNothing(t *testing.T) {
	s := newComposeSite(t, 2)
	s.apply("db", "server:1", nil)
	s.apply("app", "server:1", dependingOn(v1.Dependency{Service: "db"}))
	s.request(v1.RunStop, "db")
	s.PowerCut(10*time.Second, time.Second)
	s.wait()
	s.expect(map[string]string{"db-1-1": "Stopped 1", "app-1-1": "Running 2"})
	s.expectHealthy("db")

	s.apply("db", "server:2", nil)
	s.apply("app", "server:2", dependingOn(v1.Dependency{Service: "db"}))
	s.expect(map[string]string{"db-1-1": "Stopped 1", "app-1-2": "Running 1"})
	s.expectHealthy("db")
	s.request(v1.RunStart, "db")
	s.expect(map[string]string{"db-1-2": "Running 1", "app-1-2": "Running 1"})

	s.request(v1.RunStop, "db", "app")
	drained := s.nodeOf("db-1-2")
	s.setNodeSpec(drained, gentle)
	s.request(v1.RunStart, "db")
	if s.check.tasks["db-1-3"] == nil || s.nodeOf("db-1-3") == drained || !s.status("db-1-3").Ready {
		t.Fatalf("db has not left its drained node: %v", meta.SortedKeys(s.check.tasks))
	}
}

func TestStoppedTaskGivesUpItsRoom(t *testing.T) {
	s := newComposeSite(t, 1)
	s.wait()
	whole := func(spec *v1.ServiceSpec) {
		spec.Resources.Reservations.Memory = s.check.nodes[s.nodes[0].name].Status.Capacity.Memory
	}
	s.apply("first", "server:1", whole)
	s.request(v1.RunStop, "first")
	s.apply("second", "server:1", whole)
	s.request(v1.RunStart, "first")
	if first := s.check.tasks["first-1-2"]; first == nil || first.Spec.Node != "" || !s.status("second-1-1").Ready {
		t.Fatalf("first should wait for room: %v", meta.SortedKeys(s.check.tasks))
	}
}
