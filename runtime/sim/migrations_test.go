package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// migrationSite has a till that waits for a migration. The tag of a migration's image is how long it takes.
type migrationSite struct {
	*site
	t *testing.T
	// log has the images of the migrations as they start, and "stop" for each that is told to stop.
	log []string
	// task is the migration that has started last, and node the index of its node.
	task string
	node int
	// tillImage is that of the next deployment.
	tillImage string
}

const (
	firstMigration = "migrate:1s"
	slowMigration  = "migrate:25m" // beyond progressDeadline and healthTimeout
	fixedMigration = "migrate:2s"
	crashingImage  = "sign:1"
	leakingImage   = "leak:1"
)

func newMigrationSite(t *testing.T, way string, first meta.Object) *migrationSite {
	s := &migrationSite{site: newSite(1, way), t: t, tillImage: "till:1"}
	for i, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			if task.Template.Image == crashingImage {
				return fake.Behavior{Lives: 40 * time.Second, ExitCode: 1}
			}
			if task.Template.Image == leakingImage {
				return fake.Behavior{Use: fastLeak.use, StopTime: time.Second}
			}
			if task.Service == "till-db" {
				return fake.Behavior{Use: fake.Use{Memory: 100 * mebibyte}}
			}
			lives, _ := time.ParseDuration(strings.TrimPrefix(task.Template.Image, "migrate:"))
			return fake.Behavior{Lives: lives, StopTime: 8 * time.Second}
		}
		onStart, onStop := n.machine.OnStart, n.machine.OnStop
		n.machine.OnStart = func(task host.Task) {
			onStart(task)
			if !strings.HasPrefix(task.Service, "till") && task.Attempt > 0 {
				last, exists := s.nodes[s.node].machine.Container(s.task)
				if exists && s.task != task.Name && (last.Phase == host.Running || last.Phase == host.Stopping && last.PID != 0) {
					s.fail("%s starts beside %s", task.Name, s.task)
				}
				s.log, s.task, s.node = append(s.log, task.Template.Image), task.Name, i
			}
		}
		n.machine.OnStop = func(task string) {
			onStop(task)
			if !strings.HasPrefix(task, "till") {
				s.log = append(s.log, "stop")
			}
		}
	}
	must(t, s.notify())
	s.deploy(first)
	s.expect(6*time.Minute, firstMigration)
	return s
}

func oneShotService(name, image string) meta.Object {
	return Service(name, image, 1, func(svc *v1.Service) { svc.Spec.Restart.Policy = v1.RestartNever })
}

func oneShotJob(name, image string) meta.Object {
	j := meta.New[v1.Job](name)
	j.Spec.Image, j.Spec.BackoffLimit = image, number(0)
	return j
}

func (s *migrationSite) deploy(migration meta.Object, others ...meta.Object) {
	s.t.Helper()
	on := v1.Dependency{Service: migration.Key().Name, Condition: v1.DependsCompleted}
	if migration.Key().Kind == v1.JobKind.Name {
		on.Service, on.Job = "", on.Service
	}
	till := Service("till", s.tillImage, 1, func(svc *v1.Service) { svc.Spec.DependsOn = []v1.Dependency{on} })
	all := append([]meta.Object{migration, till}, others...)
	for _, o := range all {
		o.SetDefaults()
	}
	must(s.t, s.submit(all, nil))
}

// expect checks what happens to migrations within a time.
func (s *migrationSite) expect(d time.Duration, want ...string) {
	s.t.Helper()
	must(s.t, s.Run(d))
	if !slices.Equal(s.log, want) {
		s.t.Fatalf("migrations: %v, want %v\n%s", s.log, want, s.describe())
	}
	s.log = nil
}

func (s *migrationSite) objects() []meta.Object {
	all, _, err := s.store.List(s.t.Context())
	must(s.t, err)
	return all
}

// expectReport checks what why says about a migration, and that this was posted.
func (s *migrationSite) expectReport(key meta.Key, want string) {
	s.t.Helper()
	answer, _ := why.Explain(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, s.objects(), s.Revision()), Now: s.now}, key)
	if got := strings.Join(answer.Lines(), "\n"); !strings.Contains(got, want) || strings.Contains(got, "successfully") {
		s.t.Errorf("why says:\n%s\nwant %q", got, want)
	}
	if !s.hasIncident(key) {
		s.t.Errorf("nothing is posted about %s", key)
	}
}

func (s *migrationSite) hasIncident(key meta.Key) bool {
	return slices.ContainsFunc(s.notification().Incidents, func(x v1.Incident) bool {
		return x.About == key && x.Topic == v1.TopicJob && x.Ended.IsZero()
	})
}

func (s *migrationSite) expectGood(image string, want bool) {
	s.t.Helper()
	isGood := func(o meta.Object) bool {
		r, ok := o.(*v1.Revision)
		return ok && r.Spec.Template.Image == image && r.Status.Good
	}
	if got := slices.ContainsFunc(s.objects(), isGood); got != want {
		s.t.Errorf("the revision with %s: good = %t, want %t", image, got, want)
	}
}

func (s *migrationSite) drainNode(mode v1.DrainMode) {
	o, err := s.store.Get(s.t.Context(), meta.Key{Kind: "Node", Name: s.nodes[s.node].name})
	must(s.t, err)
	n := meta.CloneOf(o.(*v1.Node))
	n.Spec.Drain, n.Spec.Unschedulable = mode, true
	must(s.t, s.User(store.UpdateOp(n)))
}

func (s *migrationSite) deleteTask() {
	must(s.t, s.User(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Task", Name: s.task}, Guard: store.Any}))
}

// onExpiredTrial returns a site whose slow migration still runs although its trial was undone.
func onExpiredTrial(t *testing.T) *migrationSite {
	s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
	changeOnTrial(t, s.Cluster, "migrate", 30*time.Second, func(svc *v1.Service) { svc.Spec.Image = slowMigration })
	s.expect(2*time.Minute, slowMigration)
	s.expectGood(slowMigration, false)
	return s
}

func TestMigrationOutlastsATrialAndADrain(t *testing.T) {
	s := onExpiredTrial(t)
	s.drainNode(v1.DrainGentle)
	s.expect(25 * time.Minute)
	if st := s.check.services["migrate"].Status; st.Completed != 1 || st.Updated != 1 || len(st.Conditions) != 2 {
		t.Errorf("status = %+v, want it completed, and nothing to report", st)
	}
}

func TestMigrationFinishesBeforeTheNext(t *testing.T) {
	for name, c := range map[string]struct {
		kind              func(name, image string) meta.Object
		first, slow, next string
	}{
		"changed": {oneShotService, "migrate", "migrate", "migrate"},
		"renamed": {oneShotService, "a", "b", "c"},
		"job":     {oneShotJob, "a", "b", "c"},
	} {
		t.Run(name, func(t *testing.T) {
			aloneAndInSet(t, func(t *testing.T, way string) {
				s := newMigrationSite(t, way, c.kind(c.first, firstMigration))
				s.deploy(c.kind(c.slow, slowMigration))
				s.expect(time.Minute, slowMigration)
				next := c.kind(c.next, fixedMigration)
				s.deploy(next)
				s.expect(22 * time.Minute)
				s.expectReport(next.Key(), "waits until the running migration "+s.task+" has ended; if that hangs")
				s.expect(10*time.Minute, fixedMigration)
				if way == byGit && s.set().Status.Good.Name != "3" {
					t.Errorf("set = %+v, want the commit that has waited to be good", s.set().Status)
				}
			})
		})
	}
}

func TestMigrationOutlastsItsFailedCommit(t *testing.T) {
	s := newMigrationSite(t, byGit, oneShotService("migrate", firstMigration))
	s.deploy(oneShotService("migrate", slowMigration), Service("till-sign", crashingImage, 1, nil))
	s.expect(12*time.Minute, slowMigration)
	if len(s.set().Status.Failed) != 1 {
		t.Fatalf("set = %+v, want a failed commit", s.set().Status)
	}
	s.deploy(oneShotService("migrate", firstMigration))
	s.expect(20 * time.Minute) // nor does the earlier one run on its data
	if st := s.set().Status; st.Good.Name != "3" {
		t.Errorf("set = %+v, want the revert to be good", st)
	}
}

func TestMigrationIsReverted(t *testing.T) {
	aloneAndInSet(t, func(t *testing.T, way string) {
		s := newMigrationSite(t, way, oneShotService("migrate", firstMigration))
		s.deploy(oneShotService("migrate", "migrate:2m"))
		s.expect(time.Minute, "migrate:2m")
		s.deploy(oneShotService("migrate", firstMigration))
		s.expect(3 * time.Minute)

		s.deploy(oneShotService("migrate", fixedMigration))
		s.expect(time.Minute, fixedMigration)
		s.deploy(oneShotService("migrate", firstMigration))
		s.expect(time.Minute, firstMigration)
	})
}

func TestMigrationKeepsItsDatabase(t *testing.T) {
	aloneAndInSet(t, func(t *testing.T, way string) {
		s := newMigrationSite(t, way, oneShotService("migrate", firstMigration))
		slow := oneShotService("migrate", "migrate:5m").(*v1.Service)
		slow.Spec.DependsOn = []v1.Dependency{{Service: "till-db"}}
		runs := func(image string) bool {
			return slices.ContainsFunc(s.objects(), func(o meta.Object) bool {
				task, ok := o.(*v1.Task)
				return ok && task.Spec.Image == image && task.Status.Ready
			})
		}
		s.deploy(slow, Service("till-db", "db:1", 1, nil))
		s.expect(time.Minute, slow.Spec.Image)
		s.deploy(slow, Service("till-db", "db:2", 1, nil))
		s.expect(3 * time.Minute)
		if !runs("db:1") {
			t.Fatal("the database was replaced under the migration")
		}
		if way == byGit && s.set().Status.Services["till-db"] != "an earlier revision" {
			t.Errorf("services = %v, although the database waits", s.set().Status.Services)
		}
		s.expect(3 * time.Minute)
		if !runs("db:2") {
			t.Error("the database is not updated after the migration")
		}
	})
}

func TestMigrationIsEndedByACommit(t *testing.T) {
	for _, next := range []string{"migrate", "renamed"} {
		s := newMigrationSite(t, byGit, oneShotService("migrate", firstMigration))
		s.deploy(oneShotService("migrate", slowMigration))
		s.expect(time.Minute, slowMigration)
		s.deploy(oneShotService(next, fixedMigration))
		s.expect(time.Minute)

		stopped := oneShotService("migrate", fixedMigration).(*v1.Service)
		stopped.Spec.Replicas = number(0)
		s.deploy(stopped)
		s.expect(2*time.Minute, "stop")
		s.expectReport(stopped.Key(), "was interrupted")

		s.deploy(oneShotService("migrate", fixedMigration))
		s.expect(5*time.Minute, fixedMigration)
		s.expectGood(slowMigration, false)
		if s.hasIncident(stopped.Key()) {
			t.Error("the incident outlasts a complete run")
		}
	}
}

func TestMigrationJobIsEndedByACommit(t *testing.T) {
	s := newMigrationSite(t, byGit, oneShotJob("a", firstMigration))
	s.deploy(oneShotJob("b", slowMigration))
	s.expect(time.Minute, slowMigration)
	s.deploy(oneShotJob("c", fixedMigration))
	s.expect(time.Minute)

	suspended := oneShotJob("b", slowMigration).(*v1.Job)
	suspended.Spec.Suspend = true
	s.deploy(suspended)
	must(t, s.Run(time.Minute))
	s.log = nil
	s.deploy(oneShotJob("c", fixedMigration))
	s.expect(time.Minute, fixedMigration)
}

func TestMigrationIsEndedByHand(t *testing.T) {
	for _, next := range []string{"migrate", "renamed"} {
		s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
		s.deploy(oneShotService("migrate", slowMigration))
		s.expect(time.Minute, slowMigration)
		s.deploy(oneShotService(next, fixedMigration))
		s.expect(time.Minute)
		s.deleteTask()
		s.expect(time.Minute, "stop", fixedMigration)
	}
}

func TestMigrationIsInterrupted(t *testing.T) {
	for name, interrupt := range map[string]func(*migrationSite){
		"power cut": func(s *migrationSite) { s.Reboot(s.node, 5*time.Second) },
		"shutdown":  func(s *migrationSite) { s.nodes[s.node].machine.RemoveContainer(s.task) },
		"drain":     func(s *migrationSite) { s.drainNode(v1.DrainForce) },
		"deletion":  (*migrationSite).deleteTask,
	} {
		t.Run(name, func(t *testing.T) {
			s := onExpiredTrial(t)
			task := s.task
			interrupt(s)
			must(t, s.Run(3*time.Minute))
			if s.task != task || slices.Contains(s.log, slowMigration) {
				t.Errorf("migrations: %v, want none on that data", s.log)
			}
			s.expectReport(meta.Key{Kind: "Service", Name: "migrate"}, "migration "+task+" was interrupted")
			s.expectGood(slowMigration, false)
		})
	}
}

func TestPrunedMigrationIsPosted(t *testing.T) {
	for name, c := range map[string]struct {
		kind  func(name, image string) meta.Object
		end   func(*migrationSite)
		posts int
	}{
		"power cut": {oneShotService, func(s *migrationSite) { s.Reboot(s.node, 5*time.Second) }, 1},
		"job":       {oneShotJob, func(s *migrationSite) { s.Reboot(s.node, 5*time.Second) }, 1},
		"drain":     {oneShotService, func(s *migrationSite) { s.drainNode(v1.DrainForce) }, 1},
		"deletion":  {oneShotService, (*migrationSite).deleteTask, 1},
		"success":   {oneShotService, func(*migrationSite) {}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMigrationSite(t, byGit, c.kind("a", firstMigration))
			s.deploy(c.kind("b", "migrate:4m"))
			s.expect(time.Minute, "migrate:4m")
			s.deploy(c.kind("c", fixedMigration))
			s.expect(time.Minute)
			task, posts := s.task, 0
			c.end(s)
			must(t, s.Run(5*time.Minute))
			for _, x := range s.notification().Incidents {
				if x.About.Name == task && x.Reason == policy.ConditionInterrupted {
					posts += 1 + x.Relapses
				}
			}
			if posts != c.posts {
				t.Errorf("%s is posted %d times, want %d", task, posts, c.posts)
			}
		})
	}
}

func TestAutomaticUndoRunsNoEarlierMigration(t *testing.T) {
	for name, c := range map[string]struct {
		kind func(name, image string) meta.Object
		next string
	}{
		"changed": {oneShotService, "a"},
		"renamed": {oneShotService, "b"},
		"job":     {oneShotJob, "b"},
	} {
		for fault, images := range map[string]struct{ migration, till string }{
			"migration": {crashingImage, "till:2"},
			"till":      {fixedMigration, crashingImage},
		} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				s := newMigrationSite(t, byGit, c.kind("a", firstMigration))
				s.tillImage = images.till
				s.deploy(c.kind(c.next, images.migration))
				s.expect(8*time.Minute, images.migration)
				if till := s.check.services["till"]; till.Spec.Image != "till:1" || till.Status.Ready != 1 {
					t.Errorf("want the earlier till to serve%s", s.describe())
				}
			})
		}
	}
}

// onFirstNode constrains a service to that node.
func (s *migrationSite) onFirstNode(o meta.Object) *v1.Service {
	svc := o.(*v1.Service)
	svc.Spec.Placement.Constraints = []string{"node.name == " + s.nodes[0].name}
	return svc
}

func TestEvictedMigrationIsInterrupted(t *testing.T) {
	s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
	evictions, machine := 0, s.nodes[0].machine
	machine.MemorySize, machine.DiskSize = memorySize, diskSize
	machine.OnEvict = func(string, v1.SharedResource) { evictions++ }
	leaking := s.onFirstNode(oneShotService("migrate", leakingImage))
	s.deploy(leaking, s.onFirstNode(Service("till-db", "db:1", 1, nil)))
	s.expect(4*time.Minute, leakingImage)
	if evictions == 0 {
		t.Fatalf("nothing was evicted%s", s.describe())
	}
	s.expectReport(leaking.Key(), "migration "+s.task+" was interrupted")
	s.expectGood(leakingImage, false)
}

func TestMigrationIsNotPreempted(t *testing.T) {
	s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
	slow := s.onFirstNode(oneShotService("migrate", "migrate:5m"))
	slow.Spec.Resources.Reservations.CPU = s.nodes[0].machine.Info.Capacity.CPU * 2 / 3
	urgent := s.onFirstNode(Service("till-urgent", "urgent:1", 1, nil))
	urgent.Spec.Priority, urgent.Spec.Resources = 10, slow.Spec.Resources
	s.deploy(slow)
	s.expect(time.Minute, slow.Spec.Image)
	s.deploy(slow, urgent)
	s.expect(3 * time.Minute)
	wantReady(t, s.Cluster, map[string]int{"till-urgent": 0})
	s.expect(2 * time.Minute)
	wantReady(t, s.Cluster, map[string]int{"till-urgent": 1})
}

func TestMigrationHoldsUpAMove(t *testing.T) {
	s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
	volumeOn := func(node int) {
		v := volumeOf("data", v1.VolumeSpec{Node: s.nodes[node].name})
		must(t, s.User(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any}))
	}
	volumeOn(0)
	slow := oneShotService("migrate", "migrate:5m").(*v1.Service)
	slow.Spec.Mounts = []v1.Mount{{Volume: "data", Path: "/data"}}
	s.deploy(slow)
	s.expect(time.Minute, slow.Spec.Image)
	volumeOn(1)
	s.expect(3 * time.Minute)
	s.expect(8 * time.Minute)
	s.expectGood(slow.Spec.Image, true)
	o, err := s.store.Get(t.Context(), meta.Key{Kind: v1.VolumeKind.Name, Name: "data"})
	must(t, err)
	if got := o.(*v1.Volume).Status; got.Node != s.nodes[1].name {
		t.Errorf("the volume has not moved: %+v", got.Move)
	}
}

func TestMigrationJobCountsAfterTheNextCommit(t *testing.T) {
	s := newMigrationSite(t, byGit, oneShotJob("a", firstMigration))
	crashing := Service("till-sign", crashingImage, 1, nil)
	s.deploy(oneShotJob("b", fixedMigration), crashing)
	s.expect(30*time.Second, fixedMigration)
	s.deploy(oneShotJob("b", fixedMigration), crashing, Service("till-prices", "prices:1", 1, nil))
	s.expect(6 * time.Minute)
	if s.check.services["till-sign"] != nil || s.check.services["till"].Spec.DependsOn[0].Job != "b" {
		t.Errorf("want a rollback that leaves the till with its migrated data%s", s.describe())
	}
}
