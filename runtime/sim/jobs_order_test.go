package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// migratingShop is a service whose migrations write its SingleWriter volume, which is remote with odd seeds.
type migratingShop struct {
	*ledger
	t *testing.T
	// started are the images of the shop, and the names of jobs, in the order in which they started.
	started []string
}

var shopMounts = []v1.Mount{{Path: "/data", Volume: "data"}}

func newMigratingShop(t *testing.T, seed uint64) *migratingShop {
	w := New(Config{Seed: seed, Nodes: 1, Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 20})
	machine := w.nodes[0].machine
	machine.Behavior = func(task host.Task) fake.Behavior {
		return fake.Behavior{NoImage: task.Template.Image == "missing:1", StopTime: 5 * time.Second}
	}
	s := &migratingShop{ledger: watchJobs(w), t: t}
	machine.OnStart = func(task host.Task) {
		name, isJob := v1.JobOfService(task.Service)
		if name == "db" || task.Attempt == 0 {
			return
		}
		for _, other := range machine.Running() {
			if other != task.Name && !strings.HasPrefix(other, "db-") {
				w.fail("%s starts while %s writes the volume", task.Name, other)
			}
		}
		if !isJob {
			name = task.Template.Image
		}
		s.started = append(s.started, name)
	}
	volume := meta.New[v1.Volume]("data")
	if seed%2 == 1 {
		volume.Spec.Driver, volume.Spec.Source = v1.DriverNFS, "nas:/data"
	}
	s.put(volume)
	s.release("shop:1", migrationJob("init", "0", func(j *v1.JobSpec) { j.TTLSecondsAfterFinished = new(int64(0)) }))
	s.expect("init", "shop:1")
	return s
}

func migrationJob(name, exits string, change func(*v1.JobSpec)) *v1.Job {
	j := simJob(name, "10s", exits, change)
	j.Spec.Mounts = shopMounts
	j.Spec.BackoffLimit = number(0)
	return j
}

func (s *migratingShop) release(image string, job *v1.Job) {
	s.put(job)
	s.setImage(image, job.Metadata.Name)
}

func (s *migratingShop) setImage(image, job string) {
	s.put(Service("shop", image, 1, func(svc *v1.Service) {
		svc.Spec.Mounts = shopMounts
		svc.Spec.Update = &v1.Update{FailureAction: v1.Rollback} // a share has no snapshot
		svc.Spec.DependsOn = []v1.Dependency{{Job: job}}
	}))
}

func (s *migratingShop) pass(d time.Duration) {
	s.t.Helper()
	if err := s.run(d); err != nil {
		s.t.Fatal(err)
	}
}

// expect checks what starts until the cluster is at rest, and that the shop serves then.
func (s *migratingShop) expect(want ...string) {
	s.t.Helper()
	s.pass(15 * time.Minute)
	if st := s.w.check.services["shop"].Status; !slices.Equal(s.started, want) || st.Ready != 1 {
		s.t.Fatalf("seed %d: started %v, want %v; %+v", s.w.Seed, s.started, want, st.Conditions)
	}
	s.started = nil
}

func (s *migratingShop) awaitStop() {
	s.t.Helper()
	for range 600 {
		s.pass(100 * time.Millisecond)
		if d := s.w.check.services["shop"].Status.Dependencies; d != nil && d.StoppedFor != "" {
			return
		}
	}
	s.t.Fatal("the shop was not stopped for its job")
}

func TestMigrationJob(t *testing.T) {
	needsDB := func(j *v1.JobSpec) { j.DependsOn = []v1.Dependency{{Service: "db"}} }
	for name, test := range map[string]func(s *migratingShop){
		"runs between the versions": func(s *migratingShop) {
			s.release("shop:2", migrationJob("a", "0", nil))
			s.awaitStop()
			s.w.managers.ReplaceLeader()
			s.expect("a", "shop:2")
			s.setImage("shop:1", "init")
			s.expect("shop:1")
		},
		"follows another": func(s *migratingShop) {
			s.put(migrationJob("a", "0", nil))
			s.release("shop:2", migrationJob("b", "0", func(j *v1.JobSpec) { j.DependsOn = []v1.Dependency{{Job: "a"}} }))
			s.expect("a", "b", "shop:2")
		},
		"has expired": func(s *migratingShop) {
			if s.jobs["init"] != nil {
				s.t.Fatal("the job has outlived its time to live")
			}
			s.w.PowerCut(time.Minute, 0)
			s.expect("shop:1")
			s.setImage("shop:2", "init")
			s.expect("shop:2")
		},
		"fails and is corrected": func(s *migratingShop) {
			s.release("shop:2", migrationJob("a", "1", nil))
			s.expect("a", "shop:1")
			if err := silent(s.w); err != nil {
				s.t.Fatal(err)
			}
			s.w.PowerCut(time.Minute, 0)
			s.expect("shop:1")
			s.put(migrationJob("a", "0", nil))
			s.expect("a", "shop:2")
		},
		"has no image": func(s *migratingShop) {
			s.release("shop:2", migrationJob("a", "0", func(j *v1.JobSpec) { j.Image = "missing:1" }))
			s.expect()
			s.w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Task", Name: "shop-1-1"}, Guard: store.Any})
			s.expect("shop:1")
		},
		"loses its database while the shop stops": func(s *migratingShop) {
			s.release("shop:2", migrationJob("a", "0", needsDB))
			s.expect()
			s.put(Service("db", "db:1", 1, nil))
			s.awaitStop()
			s.put(Service("db", "db:1", 0, nil))
			s.expect("shop:1")
			s.put(Service("db", "db:1", 1, nil))
			s.expect("a", "shop:2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(4) {
				test(newMigratingShop(t, seed))
			}
		})
	}
}

func TestCycleThroughAJob(t *testing.T) {
	l, _ := calm(t, 1)
	l.put(Service("web", "hello:1", 1, func(s *v1.Service) { s.Spec.DependsOn = []v1.Dependency{{Job: "web"}} }))
	job := simJob("web", "1s", "0", func(j *v1.JobSpec) { j.DependsOn = []v1.Dependency{{Service: "web"}} })
	_, err := store.Admit(l.w.store, v1.Kinds, l.w.Now).Commit(t.Context(), store.CreateOp(job))
	if want := "forms a cycle with web: web, service/web, web"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestCronJobWaitsForAJob(t *testing.T) {
	eitherWay(t, func(t *testing.T, s *cronSite, node string) {
		s.create("report", everyMinute, "quick", node, func(c *v1.CronJobSpec) {
			c.ConcurrencyPolicy = v1.ConcurrencyForbid
			c.JobTemplate.DependsOn = []v1.Dependency{{Job: "init"}}
		})
		s.minutes(1)
		if runs := s.runs("report"); len(runs) > 0 {
			t.Fatalf("runs before the job: %v", runs)
		}
		job := meta.New[v1.Job]("init")
		job.Spec.Image = "quick"
		job.Spec.TTLSecondsAfterFinished = new(int64(0))
		s.commit(store.CreateOp(job))
		s.minutes(2)
		if runs := s.runs("report"); len(runs) != 3 {
			t.Errorf("runs = %v, want 3", runs)
		}
	})
}

// After a power cut the run that is made up waits for its database, although no manager is there.
func TestCatchUpWaitsForItsDatabase(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.commit(store.CreateOp(Service("db", "db", 1, func(svc *v1.Service) {
		svc.Spec.Placement.Constraints = []string{"node.name == n001"}
	})))
	s.create("report", "30 * * * *", "quick", "n001", func(c *v1.CronJobSpec) {
		c.JobTemplate.DependsOn = []v1.Dependency{{Service: "db"}}
	})
	s.pass(time.Minute)
	machine, broken := s.nodes[0].machine, true
	usual := machine.Behavior
	machine.Behavior = func(task host.Task) fake.Behavior {
		b := usual(task)
		b.StartFails = broken && task.Service == "db"
		return b
	}
	s.cutOff(0)
	s.skipTo(s.today().Add(time.Hour))
	s.reboot(0, true)
	s.pass(time.Minute)
	if runs := s.runs("report"); len(runs) > 0 {
		t.Fatalf("runs without the database: %v", runs)
	}
	broken = false
	s.pass(5 * time.Minute)
	if runs := s.runs("report"); len(runs) != 1 {
		t.Errorf("runs = %v, want 1", runs)
	}
}

func jobAfter(on ...v1.Dependency) *v1.Job {
	return simJob("migrate", "1s", "0", func(j *v1.JobSpec) { j.DependsOn = on })
}

func TestWaitingJobFollowsACorrectedDependency(t *testing.T) {
	for _, corrected := range []*v1.Job{jobAfter(v1.Dependency{Service: "db"}), jobAfter()} {
		l, run := calm(t, 1)
		l.put(Service("db", "db:1", 1, nil))
		l.put(jobAfter(v1.Dependency{Service: "typo"}))
		run(time.Minute)
		l.want(t, "migrate", "Running", 0)
		l.put(corrected)
		run(time.Minute)
		l.want(t, "migrate", "Complete", 1)
	}
}

// The job may have done its work after the backup, so the next commit of a set must not run it again.
func TestRestoredJobStaysHeldAfterItFails(t *testing.T) {
	l, run := calm(t, 1)
	job := simJob("migrate", "1s", "0", func(j *v1.JobSpec) { j.ActiveDeadlineSeconds = 30 })
	job.SetDefaults()
	job.Status.Held = true
	l.w.check.writer = nil
	if _, err := l.w.store.Commit(t.Context(), store.CreateOp(job)); err != nil {
		t.Fatal(err)
	}
	l.w.publish()
	run(time.Minute)
	l.want(t, "migrate", "Failed", 0)
	annotate := func(key string) {
		job := meta.CloneOf(l.jobs["migrate"])
		job.Metadata.Annotate(key, "true")
		l.put(job)
		run(10 * time.Second)
	}
	annotate(v1.AnnotationJobRetry)
	l.want(t, "migrate", "Blocked", 0)
	annotate(v1.AnnotationJobResume)
	l.want(t, "migrate", "Complete", 1)
}
