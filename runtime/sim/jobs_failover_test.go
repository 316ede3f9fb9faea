package sim

import (
	"context"
	"fmt"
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

const (
	oldHome, newHome = "n001", "n002"
	// absence is longer than any wait for a node.
	absence = 20 * time.Minute
)

// standbySite has the volume data on oldHome, with a standby on newHome. A process with an argument lives that long.
type standbySite struct {
	*Cluster
	t *testing.T
	// ran has the nodes of the processes so far, by image, and running the tasks that have one now.
	ran     map[string][]string
	running map[string]bool
	// mayOverlap is set if a user has promoted the standby beside a node that still runs.
	mayOverlap bool
}

func newStandbySite(t *testing.T, seed uint64, mode v1.FailoverMode) *standbySite {
	c := Config{Seed: seed, Nodes: 3, Managers: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 20}
	s := &standbySite{Cluster: New(c), t: t, ran: map[string][]string{}}
	for _, n := range s.nodes {
		n.machine.Behavior = func(t host.Task) (b fake.Behavior) {
			if len(t.Template.Args) > 0 {
				b.Lives, _ = time.ParseDuration(t.Template.Args[0])
			}
			return b
		}
	}
	v := meta.New[v1.Volume]("data")
	v.Spec.Node = oldHome
	v.Spec.Standby = v1.VolumeStandby{Every: meta.Duration(10 * time.Second), Node: newHome, Failover: mode}
	if mode == v1.FailoverAutomatic {
		v.Spec.Standby.MaxLoss = meta.Duration(time.Minute)
	}
	s.put(v, jobOnData("fill", "5s", nil))
	s.await("the volume has a copy", 3*time.Minute, func() bool {
		st := s.volume().Status.Standby
		return s.job("fill").Status.Finished() && st.OnTime() && st.Fenceable() == (mode == v1.FailoverAutomatic)
	})
	return s
}

var dataMount = []v1.Mount{{Path: "/data", Volume: "data"}}

// jobOnData returns a job that writes the volume. Its image has its name.
func jobOnData(name, lasts string, change func(*v1.JobSpec)) *v1.Job {
	j := meta.New[v1.Job](name)
	j.Spec.Image, j.Spec.Args, j.Spec.Mounts = name, []string{lasts}, slices.Clone(dataMount)
	if change != nil {
		change(&j.Spec)
	}
	return j
}

// shopAfter returns a service that writes the volume once a dependency has completed.
func shopAfter(image string, on v1.Dependency) *v1.Service {
	return Service("shop", image, 1, func(svc *v1.Service) {
		svc.Spec.Mounts, svc.Spec.DependsOn = slices.Clone(dataMount), []v1.Dependency{on}
	})
}

func (s *standbySite) put(objects ...meta.Object) {
	for _, o := range objects {
		s.mustCommit(store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	}
}

func (s *standbySite) get(kind, name string) meta.Object {
	s.t.Helper()
	o, err := s.store.Get(context.Background(), meta.Key{Kind: kind, Name: name})
	must(s.t, err)
	return o
}

func (s *standbySite) volume() *v1.Volume      { return s.get("Volume", "data").(*v1.Volume) }
func (s *standbySite) job(name string) *v1.Job { return s.get("Job", name).(*v1.Job) }

func (s *standbySite) operate(kind v1.VolumeOperationType) {
	op := meta.New[v1.VolumeOperation]("operation")
	op.Spec = v1.VolumeOperationSpec{Volume: "data", Type: kind, Node: newHome}
	s.put(op)
}

// pass lets time pass, records the processes, and checks that no two write the volume at once.
func (s *standbySite) pass(d time.Duration) {
	s.t.Helper()
	for end := s.now.Add(d); s.now.Before(end); {
		must(s.t, s.Run(time.Second))
		running, writers := map[string]bool{}, []string(nil)
		for _, n := range s.nodes {
			for _, name := range n.machine.Running() {
				running[name] = true
				t := s.check.tasks[name]
				if t != nil && !s.running[name] {
					s.ran[t.Spec.Image] = append(s.ran[t.Spec.Image], n.name)
				}
				if t != nil && t.Spec.Volumes()["data"] {
					writers = append(writers, name)
				}
			}
		}
		if len(writers) > 1 && !s.mayOverlap {
			s.fatalf("%v write the volume at once", writers)
		}
		s.running = running
	}
}

func (s *standbySite) await(what string, limit time.Duration, holds func() bool) {
	s.t.Helper()
	for end := s.now.Add(limit); !holds(); s.pass(time.Second) {
		if s.now.After(end) {
			s.fatalf("not within %s: %s", limit, what)
		}
	}
}

// awaitStart waits until a process of an image has begun on a node.
func (s *standbySite) awaitStart(image, node string, limit time.Duration) {
	s.t.Helper()
	s.await(image+" starts on "+node, limit, func() bool { return slices.Contains(s.ran[image], node) })
}

// wantJob checks the result and the counts of a job, as in "Complete 1/1" for one success and one failure.
func (s *standbySite) wantJob(name, want string) {
	s.t.Helper()
	j := s.job(name)
	if got := fmt.Sprintf("%s %d/%d", v1.JobSummary(j), j.Status.Succeeded, j.Status.Failed); got != want {
		s.fatalf("job %s is %s, want %s: %+v", name, got, want, j.Status)
	}
}

func (s *standbySite) wantRuns(image string, nodes ...string) {
	s.t.Helper()
	if !slices.Equal(s.ran[image], nodes) {
		s.fatalf("%s has run on %v, want %v", image, s.ran[image], nodes)
	}
}

func (s *standbySite) fatalf(format string, args ...any) {
	s.t.Helper()
	for _, name := range meta.SortedKeys(s.check.tasks) {
		t := s.check.tasks[name]
		s.t.Logf("task %s on %q, deleted %t: %s %s %v", name, t.Spec.Node, !live(t), t.Status.Phase, t.Status.Message, t.Status.Pending)
	}
	s.t.Fatalf("seed %d: %s", s.Seed, fmt.Sprintf(format, args...))
}

// takeover is a way in which the standby gets the volume without its node.
type takeover struct {
	name  string
	mode  v1.FailoverMode
	begin func(*standbySite)
}

var (
	byPowerCut = takeover{"power cut", v1.FailoverAutomatic, func(s *standbySite) { s.Reboot(0, absence) }}
	takeovers  = []takeover{
		byPowerCut,
		{"cable cut", v1.FailoverAutomatic, func(s *standbySite) { s.Cut(0, absence); s.CutMesh(0, absence) }},
		{"faulty disk", v1.FailoverAutomatic, func(s *standbySite) { s.FailDisk(0, v1.DiskStalled, absence) }},
		{"promotion", v1.FailoverManual, func(s *standbySite) {
			s.Reboot(0, absence)
			s.pass(30 * time.Second)
			s.operate(v1.OperationPromote)
		}},
		{"promotion beside a node that runs on", v1.FailoverManual, func(s *standbySite) {
			s.Cut(0, absence)
			s.pass(30 * time.Second)
			s.mayOverlap = true
			s.operate(v1.OperationPromote)
		}},
	}
)

// happen returns when the standby has the volume.
func (how takeover) happen(s *standbySite) {
	s.t.Helper()
	how.begin(s)
	s.await("the volume fails over", 3*time.Minute, func() bool { return s.volume().Status.Node == newHome })
}

func eachTakeover(t *testing.T, test func(*standbySite, takeover)) {
	for seed, how := range takeovers {
		t.Run(how.name, func(t *testing.T) { test(newStandbySite(t, uint64(seed), how.mode), how) })
	}
}

// followTime is how long work may take to go on once the standby has the volume.
const followTime = 40 * time.Second

// A running job is retried where its volume is now, whatever else it waits for. The old node adds no result when it returns.
func TestJobFollowsAFailover(t *testing.T) {
	for name, change := range map[string]func(*v1.JobSpec){
		"plain":             nil,
		"restarts in place": func(j *v1.JobSpec) { j.Restart.Policy = v1.RestartOnFailure },
		"keeps its node":    func(j *v1.JobSpec) { j.NodeLoss = &v1.NodeLoss{Action: v1.Keep} },
	} {
		t.Run(name, func(t *testing.T) {
			eachTakeover(t, func(s *standbySite, how takeover) {
				s.put(jobOnData("work", "5m", change))
				s.awaitStart("work", oldHome, time.Minute)
				how.happen(s)
				s.awaitStart("work", newHome, followTime)
				s.pass(absence + 5*time.Minute)
				j := s.job("work")
				if v1.JobSummary(j) != v1.ConditionComplete || j.Status.Succeeded != 1 || j.Status.Count != 2 {
					s.fatalf("status = %+v, want one success of two tasks", j.Status)
				}
				if old := s.check.tasks["work.1"]; old != nil && !old.Status.Phase.Terminal() {
					s.fatalf("work.1 is still there")
				}
			})
		})
	}
}

// A task that was given to the node as that died, and one that has found no node since, start on the standby.
func TestPendingJobFollowsAFailover(t *testing.T) {
	for name, c := range map[string]struct {
		after time.Duration
		want  string
	}{"placed": {0, "Complete 1/1"}, "not placed": {25 * time.Second, "Complete 1/0"}} {
		t.Run(name, func(t *testing.T) {
			s := newStandbySite(t, 1, v1.FailoverAutomatic)
			s.Reboot(0, absence)
			s.pass(c.after)
			s.put(jobOnData("work", "1m", nil))
			s.awaitStart("work", newHome, time.Minute+followTime)
			s.pass(absence + time.Minute)
			s.wantJob("work", c.want)
			s.wantRuns("work", newHome)
		})
	}
}

// The lost attempt counts for backoffLimit, and the deadline goes on.
func TestLimitsOfAJobHoldInAFailover(t *testing.T) {
	for reason, change := range map[string]func(*v1.JobSpec){
		v1.ReasonBackoffLimitExceeded: func(j *v1.JobSpec) { j.BackoffLimit = number(0) },
		v1.ReasonJobDeadlineExceeded:  func(j *v1.JobSpec) { j.ActiveDeadlineSeconds = 330 },
	} {
		t.Run(reason, func(t *testing.T) {
			s := newStandbySite(t, 1, v1.FailoverAutomatic)
			s.put(jobOnData("work", "5m", change))
			s.awaitStart("work", oldHome, time.Minute)
			byPowerCut.happen(s)
			s.pass(7 * time.Minute)
			if got := v1.JobResult(s.job("work")); got.Reason != reason {
				s.fatalf("result = %+v, want %s", got, reason)
			}
			if reason == v1.ReasonBackoffLimitExceeded {
				s.wantRuns("work", oldHome)
			}
		})
	}
}

// A job that only reads has no lease, and may finish on a node that is cut off. So it gets the usual time for that.
func TestReadingJobFollowsAFailover(t *testing.T) {
	s := newStandbySite(t, 1, v1.FailoverAutomatic)
	s.put(jobOnData("export", "2m", func(j *v1.JobSpec) { j.Mounts[0].ReadOnly = true }))
	s.awaitStart("export", oldHome, time.Minute)
	byPowerCut.happen(s)
	s.pass(4 * time.Minute)
	s.wantRuns("export", oldHome)
	s.pass(4 * time.Minute)
	s.wantJob("export", "Complete 1/1")
}

// Without a failover the job waits for its node, and so does one whose data is at a host path there.
func TestJobWaitsForDataThatStays(t *testing.T) {
	for mode, change := range map[v1.FailoverMode]func(*v1.JobSpec){
		v1.FailoverManual: nil,
		v1.FailoverAutomatic: func(j *v1.JobSpec) {
			j.Mounts, j.Placement.Constraints = []v1.Mount{{Path: "/files", HostPath: "/srv/files"}}, []string{"node.name != " + newHome}
		},
	} {
		t.Run(string(mode), func(t *testing.T) {
			s := newStandbySite(t, 1, mode)
			s.setNodeSpec(2, v1.NodeSpec{Unschedulable: true})
			s.put(jobOnData("work", "5m", change))
			s.awaitStart("work", oldHome, time.Minute)
			s.uncordonAll()
			s.Reboot(0, absence)
			s.pass(absence - time.Minute)
			s.wantJob("work", "Running 0/0")
		})
	}
}

func TestCronJobFollowsAFailover(t *testing.T) {
	eachTakeover(t, func(s *standbySite, how takeover) {
		c := meta.New[v1.CronJob]("close")
		c.Spec.Schedule, c.Spec.ConcurrencyPolicy = "*/5 * * * *", v1.ConcurrencyForbid
		c.Spec.JobTemplate = jobOnData("close", "2m", nil).Spec
		s.put(c)
		s.awaitStart("close", oldHome, 6*time.Minute)
		how.happen(s)
		s.awaitStart("close", newHome, followTime)
		s.pass(absence + 5*time.Minute)
		if st := s.get("CronJob", "close").(*v1.CronJob).Status; st.MissedTotal > 1 || len(s.ran["close"]) < 6 {
			s.fatalf("%d runs were missed, and it has run on %v", st.MissedTotal, s.ran["close"])
		}
	})
}

// migrators are the two kinds of migration. Each function returns one that lasts five minutes, and the dependency on it.
var migrators = map[string]func(name string) (meta.Object, v1.Dependency){
	"job": func(name string) (meta.Object, v1.Dependency) {
		return jobOnData(name, "5m", nil), v1.Dependency{Job: name}
	},
	"service": func(name string) (meta.Object, v1.Dependency) {
		return Service(name, name, 1, func(svc *v1.Service) {
			svc.Spec.Args, svc.Spec.Mounts, svc.Spec.Restart.Policy = []string{"5m"}, slices.Clone(dataMount), v1.RestartOnFailure
		}), v1.Dependency{Service: name, Condition: v1.DependsCompleted}
	},
}

func eachMigrator(t *testing.T, test func(*testing.T, func(string) (meta.Object, v1.Dependency))) {
	for kind, migrator := range migrators {
		t.Run(kind, func(t *testing.T) { test(t, migrator) })
	}
}

// release applies the shop and its migration. Only a job takes turns with its service at a SingleWriter volume, so a
// migration that is a service gets a volume like those of Compose.
func (s *standbySite) release(shop *v1.Service, migration meta.Object) {
	if _, isService := migration.(*v1.Service); isService {
		v := meta.CloneOf(s.volume())
		v.Spec.Access = v1.ManyWriters
		s.put(v)
	}
	s.put(shop, migration)
}

// awaitShop checks that a version of the shop starts only after a whole run of its migration on the standby.
func (s *standbySite) awaitShop(image, migration string) {
	s.t.Helper()
	s.awaitStart(migration, newHome, followTime)
	s.pass(5*time.Minute - 5*time.Second)
	s.wantRuns(image)
	s.awaitStart(image, newHome, followTime)
}

func TestMigrationFollowsAFailover(t *testing.T) {
	eachMigrator(t, func(t *testing.T, migrator func(string) (meta.Object, v1.Dependency)) {
		eachTakeover(t, func(s *standbySite, how takeover) {
			migration, on := migrator("migrate")
			s.release(shopAfter("shop:1", on), migration)
			s.awaitStart("migrate", oldHome, time.Minute)
			how.happen(s)
			s.awaitShop("shop:1", "migrate")
			s.pass(absence)
			s.wantRuns("shop:1", newHome)
		})
	})
}

// A migration that has completed runs again before its service starts on a copy that lacks it, and only then.
func TestCompletedMigrationFollowsAFailover(t *testing.T) {
	for name, isCopied := range map[string]bool{"copied": true, "not copied": false} {
		t.Run(name, func(t *testing.T) {
			s := newStandbySite(t, 1, v1.FailoverManual)
			if !isCopied {
				s.CutMesh(0, 7*time.Minute)
			}
			migration, on := migrators["job"]("migrate")
			s.release(shopAfter("shop:1", on), migration)
			s.awaitStart("shop:1", oldHome, 6*time.Minute)
			s.pass(30 * time.Second)
			s.Reboot(0, absence)
			s.pass(30 * time.Second)
			s.operate(v1.OperationPromote)
			s.await("the volume fails over", 3*time.Minute, func() bool { return s.volume().Status.Node == newHome })
			runs := []string{oldHome}
			if !isCopied {
				runs = append(runs, newHome)
				s.awaitStart("migrate", newHome, followTime)
				s.pass(5*time.Minute - 5*time.Second)
				s.wantRuns("shop:1", oldHome)
			}
			s.awaitStart("shop:1", newHome, followTime)
			s.pass(absence)
			s.wantRuns("migrate", runs...)
		})
	}
}

// A node that returns just after a promotion must not finish a migration on the data that was left behind.
func TestMigrationOnOldDataIsStopped(t *testing.T) {
	eachMigrator(t, func(t *testing.T, migrator func(string) (meta.Object, v1.Dependency)) {
		for seed := range uint64(8) {
			s := newStandbySite(t, seed, v1.FailoverManual)
			migration, on := migrator("migrate")
			s.release(shopAfter("shop:1", on), migration)
			s.awaitStart("migrate", oldHome, time.Minute)
			s.Cut(0, 31*time.Second)
			s.pass(30 * time.Second)
			s.mayOverlap = true
			s.operate(v1.OperationPromote)
			s.Cut(1, 4*time.Second) // so that the standby reports only when the old node is Ready again
			s.await("the volume fails over", time.Minute, func() bool { return s.volume().Status.Node == newHome })
			s.awaitShop("shop:1", "migrate")
		}
	})
}

// A migration that would complete while the standby takes over has not migrated the data that its client gets.
func TestMigrationDoesNotCompleteDuringAPromotion(t *testing.T) {
	eachMigrator(t, func(t *testing.T, migrator func(string) (meta.Object, v1.Dependency)) {
		s := newStandbySite(t, 1, v1.FailoverManual)
		migration, on := migrator("migrate")
		s.release(shopAfter("shop:1", on), migration)
		s.awaitStart("migrate", oldHome, time.Minute)
		s.pass(250 * time.Second)
		s.Cut(0, 35*time.Second)
		s.pass(30 * time.Second)
		s.Cut(1, 40*time.Second) // so that the old node is back, and the migration ends, before the standby reports
		s.operate(v1.OperationPromote)
		s.await("the volume fails over", 3*time.Minute, func() bool { return s.volume().Status.Node == newHome })
		s.awaitShop("shop:1", "migrate")
		s.wantRuns("migrate", oldHome, newHome)
	})
}

// A node with a faulty disk still reports, so its migration could complete while the standby takes over by itself.
func TestMigrationDoesNotCompleteOnAFaultyDisk(t *testing.T) {
	eachMigrator(t, func(t *testing.T, migrator func(string) (meta.Object, v1.Dependency)) {
		s := newStandbySite(t, 1, v1.FailoverAutomatic)
		migration, on := migrator("migrate")
		s.release(shopAfter("shop:1", on), migration)
		s.awaitStart("migrate", oldHome, time.Minute)
		s.pass(290 * time.Second)
		s.FailDisk(0, v1.DiskIOError, absence)
		s.await("the failover begins", time.Minute, func() bool { return s.volume().Status.Move.Forced() })
		s.await("the volume fails over", 3*time.Minute, func() bool { return s.volume().Status.Node == newHome })
		s.awaitShop("shop:1", "migrate")
		s.wantRuns("migrate", oldHome, newHome)
	})
}

// A node that is back before a promotion begins is not waited for, and neither is its migration.
func TestPromotionStopsAMigrationOnAReadyNode(t *testing.T) {
	s := newStandbySite(t, 1, v1.FailoverManual)
	migration, on := migrators["service"]("migrate")
	s.release(shopAfter("shop:1", on), migration)
	s.awaitStart("migrate", oldHome, time.Minute)
	s.operate(v1.OperationPromote)
	s.await("the volume fails over", time.Minute, func() bool { return s.volume().Status.Node == newHome })
	s.awaitShop("shop:1", "migrate")
}

// A migration that a promotion has stopped runs again on its node if that is canceled.
func TestMigrationGoesOnAfterACanceledPromotion(t *testing.T) {
	s := newStandbySite(t, 1, v1.FailoverManual)
	migration, on := migrators["service"]("migrate")
	s.release(shopAfter("shop:1", on), migration)
	s.awaitStart("migrate", oldHome, time.Minute)
	s.Cut(0, 35*time.Second)
	s.pass(30 * time.Second)
	s.Cut(1, absence)
	s.operate(v1.OperationPromote)
	s.await("the migration stops", time.Minute, func() bool { return !s.running["migrate-1-1"] })
	s.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "VolumeOperation", Name: "operation"}, Guard: store.Any})
	s.awaitStart("shop:1", oldHome, 5*time.Minute+followTime)
	s.wantRuns("migrate", oldHome, oldHome)
}

// The next migration does not wait for one that has lost its owner, and then its volume.
func TestSupersededMigrationEndsWithAFailover(t *testing.T) {
	eachMigrator(t, func(t *testing.T, migrator func(string) (meta.Object, v1.Dependency)) {
		eachTakeover(t, func(s *standbySite, how takeover) {
			first, on := migrator("migrate-1")
			s.release(shopAfter("shop:1", on), first)
			s.awaitStart("migrate-1", oldHome, time.Minute)
			second, on := migrator("migrate-2")
			s.put(shopAfter("shop:2", on), second)
			s.mustCommit(store.Op{Verb: store.Delete, Key: first.Key(), Guard: store.Any})
			s.pass(10 * time.Second)
			how.happen(s)
			s.awaitShop("shop:2", "migrate-2")
			s.wantRuns("migrate-1", oldHome)
		})
	})
}

// A migration that is a service may be deleted and applied again under its name.
func TestRecreatedMigrationFollowsAFailover(t *testing.T) {
	eachTakeover(t, func(s *standbySite, how takeover) {
		migration, on := migrators["service"]("migrate")
		s.release(shopAfter("shop:1", on), migration.Clone())
		s.awaitStart("migrate", oldHome, time.Minute)
		s.mustCommit(store.Op{Verb: store.Delete, Key: migration.Key(), Guard: store.Any})
		s.pass(5 * time.Second)
		s.put(migration)
		how.happen(s)
		s.awaitShop("shop:1", "migrate")
	})
}

// A move waits for the run instead, and that counts.
func TestJobHoldsUpASwitchover(t *testing.T) {
	for seed := range uint64(8) {
		s := newStandbySite(t, seed, v1.FailoverAutomatic)
		s.put(jobOnData("work", "1m", func(j *v1.JobSpec) { j.Completions, j.BackoffLimit = number(2), number(0) }))
		s.awaitStart("work", oldHome, time.Minute)
		s.operate(v1.OperationMove)
		s.pass(4 * time.Minute)
		s.wantJob("work", "Complete 2/0")
		s.wantRuns("work", oldHome, newHome)
	}
}

// A restore can go to another node once the old one is removed.
func TestJobFollowsARestore(t *testing.T) {
	s := newStandbySite(t, 1, v1.FailoverManual)
	s.put(jobOnData("work", "2m", nil))
	s.awaitStart("work", oldHome, time.Minute)
	s.Reboot(0, absence)
	s.pass(time.Minute)
	v := s.volume().Clone().(*v1.Volume)
	v.Spec.Node = ""
	s.put(v)
	s.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Node", Name: oldHome}, Guard: store.Any})
	op := meta.New[v1.VolumeOperation]("restore")
	op.Spec = v1.VolumeOperationSpec{Type: v1.OperationRestore, Volume: "data", Node: "n003", Data: v1.DataID("restore.data", 1)}
	s.nodes[2].machine.Keep(op.Spec.Data, 77)
	s.put(op)
	s.pass(5 * time.Minute)
	s.wantJob("work", "Complete 1/1")
	s.wantRuns("work", oldHome, "n003")
}

// A task that completes while the standby takes over has written data that nobody will use.
func TestCompletionDuringAFailoverIsNoSuccess(t *testing.T) {
	s := newStandbySite(t, 1, v1.FailoverManual)
	s.put(jobOnData("work", "40s", nil))
	s.awaitStart("work", oldHome, time.Minute)
	s.Cut(0, 35*time.Second)
	s.pass(30 * time.Second)
	s.Cut(1, 18*time.Second)
	s.operate(v1.OperationPromote)
	s.await("work.1 completes", time.Minute, func() bool { return s.check.tasks["work.1"].Status.Phase == v1.TaskComplete })
	s.pass(3 * time.Minute)
	s.wantJob("work", "Complete 1/1")
	s.wantRuns("work", oldHome, newHome)
	event := s.get("Event", v1.EventName(s.job("work").Key(), "TaskFailed")).(*v1.Event)
	if !strings.Contains(event.Status.Message, "volume data has failed over") {
		s.fatalf("the event says: %s", event.Status.Message)
	}
}
