package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

func lockedGuest(name string) *v1.Service {
	return Service(name, "hello:1", 1, func(s *v1.Service) {
		withLock(s)
		s.Spec.NetworkOf = "vpn"
	})
}

// tillsBehindVPN returns a cluster in which two tills share the network of a third service, and all three are at work.
func tillsBehindVPN(t *testing.T) (w *Cluster, till, scale, vpn sale) {
	t.Helper()
	w = New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second})
	put(t, w, Service("vpn", "vpn:1", 1, withLock))
	put(t, w, lockedGuest("till"))
	put(t, w, lockedGuest("scale"))
	advance(t, w, time.Minute)
	sales := beginSales(t, w)
	w.newNode("n002")
	advance(t, w, time.Minute)
	return w, sales[1], sales[0], sales[2]
}

func TestOwnerWaitsForTheLocksOfItsGuests(t *testing.T) {
	for name, begin := range map[string]func(*testing.T, *Cluster){
		"update": func(t *testing.T, w *Cluster) { put(t, w, Service("vpn", "vpn:2", 1, withLock)) },
		"drain":  func(_ *testing.T, w *Cluster) { w.setNodeSpec(0, gentle) },
	} {
		t.Run(name, func(t *testing.T) {
			w, till, scale, vpn := tillsBehindVPN(t)
			begin(t, w)
			advance(t, w, 5*time.Minute)
			vpn.end()
			scale.end()
			advance(t, w, 10*time.Second)
			wantIdle(t, w, 20*time.Minute)
			for _, s := range []sale{till, vpn} {
				s.wantRunning(true)
			}
			if !vpn.on.machine.BeginWork(vpn.task) {
				t.Fatal("the owner cannot work while it waits for a guest")
			}
			till.end()
			advance(t, w, time.Minute)
			vpn.wantRunning(true)
			vpn.end()
			advance(t, w, 20*time.Second)
			for _, s := range []sale{till, scale, vpn} {
				s.wantRunning(false)
			}
		})
	}
}

func TestLockOfAGuestTimesOut(t *testing.T) {
	w, till, scale, vpn := tillsBehindVPN(t)
	scale.end()
	vpn.end()
	put(t, w, Service("vpn", "vpn:2", 1, withLock))
	advance(t, w, 55*time.Minute)
	rebootSite{w, t}.explains(meta.Key{Kind: v1.ServiceKind.Name, Name: "vpn"}, "waits for the update lock of "+till.task)
	advance(t, w, 10*time.Minute)
	till.wantRunning(false)
}

// A guest that is unready for a moment must not use up the timeout of its owner.
func TestEachLockHasItsOwnTimeout(t *testing.T) {
	w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second})
	vpn := func(image string) *v1.Service {
		return Service("vpn", image, 1, func(s *v1.Service) {
			s.Spec.UpdateLock = &v1.UpdateLock{Timeout: new(meta.Duration(30 * time.Minute))}
		})
	}
	put(t, w, vpn("vpn:1"))
	put(t, w, lockedGuest("till"))
	advance(t, w, time.Minute)
	owner := sale{t, w.nodes[0], "vpn-1-1"}
	owner.on.machine.BeginWork(owner.task)
	put(t, w, vpn("vpn:2"))
	advance(t, w, time.Minute)
	owner.on.machine.Crash("till-1-1", 1)
	owner.on.wake()
	advance(t, w, 25*time.Minute)
	owner.wantRunning(true)
	advance(t, w, 10*time.Minute)
	owner.wantRunning(false)
}

// Wherever the link fails between the end of one sale and the stop, the next sale keeps its network.
func TestOwnerOutlastsALockThatWasGivenBack(t *testing.T) {
	for delay := time.Duration(0); delay < 400*time.Millisecond; delay += 20 * time.Millisecond {
		w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second})
		put(t, w, Service("vpn", "vpn:1", 1, stoppingFirst))
		put(t, w, lockedGuest("till"))
		advance(t, w, time.Minute)
		till, vpn := sale{t, w.nodes[0], "till-1-1"}, sale{t, w.nodes[0], "vpn-1-1"}
		till.on.machine.BeginWork(till.task)
		put(t, w, Service("vpn", "vpn:2", 1, stoppingFirst))
		advance(t, w, time.Minute)
		till.end()
		advance(t, w, delay)
		w.Cut(0, 5*time.Second)
		advance(t, w, 4*time.Second)
		w.RestartAgent(0, time.Second) // which gives the lock back
		if till.state().Phase == host.Stopping || !till.on.machine.BeginWork(till.task) {
			continue // the stop was quicker
		}
		advance(t, w, 10*time.Minute)
		vpn.wantRunning(true)
		till.end()
		advance(t, w, time.Minute)
		vpn.wantRunning(false)
	}
}

func TestUpdateLockDefersAnotherMode(t *testing.T) {
	for from, to := range map[v1.ServiceMode]v1.ServiceMode{v1.Replicated: v1.Global, v1.Global: v1.Replicated} {
		w, sale := lockedTill(t, from)
		changeTill(t, w, func(s *v1.Service) { s.Spec.Mode, s.Spec.Replicas, s.Spec.Image = to, nil, "hello:2" })
		advance(t, w, 40*time.Minute)
		sale.wantRunning(true)
		sale.end()
		advance(t, w, 2*time.Minute)
		sale.wantRunning(false)
		if r := w.check.services["till"].Status.Rollout; r != nil && r.Phase != v1.RolloutComplete {
			t.Errorf("to %s: the rollout is %s: %s", to, r.Phase, r.Message)
		}
	}
}

func TestCommitWaitsForTheLockOfARenamedService(t *testing.T) {
	s := newSite(1, byGit)
	s.mustSubmit(t, Service("till", "hello:1", 1, withLock))
	sale := beginSales(t, s.Cluster)[0]
	s.mustSubmit(t, Service("checkout", "hello:1", 1, withLock))
	run(t, s.Cluster, 10*time.Minute)
	sale.wantRunning(true)
	sale.end()
	run(t, s.Cluster, time.Minute)
	sale.wantRunning(false)
}

func TestRenamedServiceStopsFirst(t *testing.T) {
	for seed, way := range []string{byApply, byGit, byKiosk, byBundle} {
		s := newSite(uint64(seed), way)
		starts := allowOneProcess(s.Cluster)
		for i := range 3 {
			s.mustSubmit(t, Service(fmt.Sprint("poller", i), fmt.Sprint("poller:", i), 1, stoppingFirst))
		}
		if len(*starts) != 3 {
			t.Errorf("by %s: starts = %v, want 3", way, *starts)
		}
	}
}

func TestSuccessorOfADeletedServiceDoesNotStart(t *testing.T) {
	for seed := range uint64(8) {
		w := New(Config{Seed: seed, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: time.Millisecond})
		starts := allowOneProcess(w)
		put(t, w, Service("poller", "hello:1", 1, stoppingFirst))
		advance(t, w, time.Minute)
		must(t, w.User(store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.TaskKind.Name, Name: "poller-1-1"}, Guard: store.Any}))
		advance(t, w, 2*time.Second)
		must(t, w.User(store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.ServiceKind.Name, Name: "poller"}, Guard: store.Any}))
		advance(t, w, time.Minute)
		if len(*starts) != 1 {
			t.Errorf("seed %d: starts = %v, want 1", seed, *starts)
		}
	}
}

func TestDrainLeavesAMigrationItsDatabase(t *testing.T) {
	s := newMigrationSite(t, byApply, oneShotService("migrate", firstMigration))
	slow := oneShotService("migrate", "migrate:5m").(*v1.Service)
	slow.Spec.DependsOn = []v1.Dependency{{Service: "till-db"}}
	s.deploy(slow, Service("till-db", "db:1", 1, stoppingFirst))
	s.expect(time.Minute, slow.Spec.Image)
	task := s.tasksOf("till-db")[0]
	db := sale{t, s.byName[task.Spec.Node], task.Metadata.Name}
	n := meta.CloneOf(s.check.nodes[task.Spec.Node])
	n.Spec = gentle
	must(t, s.User(store.UpdateOp(n)))
	s.expect(3 * time.Minute)
	db.wantRunning(true)
	s.expect(2 * time.Minute)
	db.wantRunning(false)
}

func TestRebootWaitsForAJob(t *testing.T) {
	l, run := calm(t, 1)
	s := withRebootWindow(t, l.w, alwaysOpen)
	l.put(simJob("nightly", "20m", "0", func(j *v1.JobSpec) { j.BackoffLimit = number(0) }))
	run(time.Minute)
	s.RequireReboot(0, usualBoot)
	run(15 * time.Minute)
	s.after(0, 0)
	s.says(0, "task/nightly.1 has not ended")
	run(10 * time.Minute)
	s.after(0, 1)
	l.want(t, "nightly", v1.ConditionComplete, 1)
}

func TestNoJobStartsOnANodeThatReboots(t *testing.T) {
	l, run := calm(t, 1)
	s := withRebootWindow(t, l.w, alwaysOpen)
	s.nodes[0].system.hangs = true // its shutdown takes time
	s.RequireReboot(0, usualBoot)
	run(time.Minute)
	l.put(simJob("late", "5m", "0", func(j *v1.JobSpec) { j.BackoffLimit = number(0) }))
	run(time.Minute)
	s.Reboot(0, usualBoot)
	run(10 * time.Minute)
	l.want(t, "late", v1.ConditionComplete, 1)
}

func TestFailedJobHoldsUpNoReboot(t *testing.T) {
	l, run := calm(t, 1)
	s := withRebootWindow(t, l.w, alwaysOpen)
	l.put(Service("web", "hello:1", 1, nil))
	run(time.Minute)
	l.put(simJob("migrate", "1s", "1", func(j *v1.JobSpec) { j.BackoffLimit = number(0) }))
	put(t, l.w, Service("web", "hello:2", 1, func(svc *v1.Service) { svc.Spec.DependsOn = []v1.Dependency{{Job: "migrate"}} }))
	run(time.Minute)
	s.RequireReboot(0, usualBoot)
	s.after(10*time.Minute, 1)
}

func TestRebootWaitsForAnUpdate(t *testing.T) {
	slowly := func(s *v1.Service) { s.Spec.Update = &v1.Update{Delay: meta.Duration(5 * time.Minute)} }
	w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second})
	s := withRebootWindow(t, w, alwaysOpen)
	put(t, w, Service("web", "hello:1", 3, slowly))
	advance(t, w, time.Minute)
	put(t, w, Service("web", "hello:2", 3, slowly))
	s.RequireReboot(0, usualBoot)
	s.after(8*time.Minute, 0)
	s.says(0, "service/web is being updated")
	s.after(15*time.Minute, 1)
}
