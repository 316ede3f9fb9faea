package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func withLock(s *v1.Service) {
	s.Spec.UpdateLock = &v1.UpdateLock{Timeout: new(meta.Duration(time.Hour))}
}

// sale is work that the task of a service has begun under its update lock.
type sale struct {
	*testing.T
	on   *node
	task string
}

func beginSales(t *testing.T, w *Cluster) (all []sale) {
	t.Helper()
	for _, name := range meta.SortedKeys(w.check.tasks) {
		if n := w.byName[w.check.tasks[name].Spec.Node]; n != nil && n.machine.BeginWork(name) {
			all = append(all, sale{t, n, name})
		}
	}
	if len(all) == 0 {
		t.Fatal("no task gets its update lock")
	}
	return all
}

func (s sale) end() {
	s.on.machine.EndWork(s.task)
	s.on.wake()
}

func (s sale) state() host.State {
	all, _ := s.on.machine.Observe(s.Context())
	for _, state := range all {
		if state.Name == s.task {
			return state
		}
	}
	return host.State{}
}

func (s sale) wantRunning(want bool) {
	s.Helper()
	if got := s.state().Phase == host.Running; got != want {
		s.Fatalf("%s runs = %t, want %t", s.task, got, want)
	}
}

func TestUpdateLockFailsNoRevision(t *testing.T) {
	for name, till := range map[string]app{"start first": {}, "volume": {volume: true}, "host path": {hostPath: true}} {
		t.Run(name, func(t *testing.T) {
			aloneAndInSet(t, func(t *testing.T, way string) {
				till := till
				till.name, till.version, till.change = "till", 1, withLock
				s := runningSite(t, way, till)
				sale := beginSales(t, s.Cluster)[0]
				must(t, s.ship(till.next("")), s.Run(40*time.Minute))
				sale.wantRunning(true)
				sale.end()
				must(t, s.Run(3*time.Minute), s.serving("till:2")(), s.neverStarted("till:1"), s.reports(v1.SourceApplied, true)())
				sale.wantRunning(false)
			})
		})
	}
}

func TestSetForgetsReleasedLock(t *testing.T) {
	till := app{name: "till", version: 1, change: withLock}
	s := runningSite(t, byGit, till)
	sale := beginSales(t, s.Cluster)[0]
	must(t, s.ship(till.next("")), s.until(5*time.Minute, s.shows(v1.ConditionApplied, "update lock")))
	sale.end()
	must(t, s.until(time.Minute, s.shows(v1.ConditionHealthy, "has only just started")))
}

// lockedTill returns a cluster whose only task is in a sale, on the first of two nodes.
func lockedTill(t *testing.T, mode v1.ServiceMode) (*Cluster, sale) {
	t.Helper()
	w := New(Config{Seed: 1, Nodes: 1, Lag: 50 * time.Millisecond, StepTime: time.Second})
	put(t, w, Service("till", "hello:1", 1, func(s *v1.Service) {
		withLock(s)
		s.Spec.Update = &v1.Update{Order: v1.StopFirst}
		s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
		if mode == v1.Global {
			s.Spec.Mode, s.Spec.Replicas = mode, nil
		}
	}))
	advance(t, w, time.Minute)
	sale := beginSales(t, w)[0]
	w.newNode("n002")
	advance(t, w, time.Minute)
	return w, sale
}

func changeTill(t *testing.T, w *Cluster, change func(*v1.Service)) {
	t.Helper()
	next := meta.CloneOf(w.check.services["till"])
	change(next)
	put(t, w, next)
}

func nextImage(s *v1.Service) { s.Spec.Image = "hello:2" }

func TestEveryUpdateLockEnds(t *testing.T) {
	causes := map[string]func(*testing.T, *Cluster){
		"update": func(t *testing.T, w *Cluster) { changeTill(t, w, nextImage) },
		"drain":  func(_ *testing.T, w *Cluster) { w.setNodeSpec(0, gentle) },
	}
	ends := map[string]func(*Cluster, sale){
		"released":     func(_ *Cluster, s sale) { s.end() },
		"timeout":      func(w *Cluster, s sale) { advance(s.T, w, 35*time.Minute) },
		"crash":        func(_ *Cluster, s sale) { s.on.machine.Crash(s.task, 1) },
		"unready":      func(_ *Cluster, s sale) { s.on.machine.FailReadiness(s.task) },
		"forced drain": func(w *Cluster, _ sale) { w.setNodeSpec(0, force) },
		"scaled to 0": func(w *Cluster, s sale) {
			changeTill(s.T, w, func(svc *v1.Service) { svc.Spec.Replicas = new(0) })
		},
		"timeout of 0": func(w *Cluster, s sale) {
			changeTill(s.T, w, func(svc *v1.Service) { *svc.Spec.UpdateLock.Timeout = 0 })
		},
	}
	for _, mode := range []v1.ServiceMode{v1.Replicated, v1.Global} {
		for cause, begin := range causes {
			for name, end := range ends {
				t.Run(string(mode)+"/"+cause+"/"+name, func(t *testing.T) {
					w, sale := lockedTill(t, mode)
					begin(t, w)
					advance(t, w, 5*time.Minute)
					wantIdle(t, w, 20*time.Minute)
					sale.wantRunning(true)
					end(w, sale)
					advance(t, w, 2*time.Minute)
					sale.wantRunning(false)
				})
			}
		}
	}
}

func TestUpdateLockDefersRebalancing(t *testing.T) {
	svc := web(2)
	withLock(svc)
	w := lopsided(t, 1, svc)
	sales := beginSales(t, w)
	advance(t, w, 5*time.Minute)
	wantIdle(t, w, 30*time.Minute)
	for _, s := range sales {
		s.wantRunning(true)
		s.end()
	}
	advance(t, w, time.Minute)
	if n := tasksOn(w, "n001"); n != 1 {
		t.Errorf("the first node has %d tasks, want 1", n)
	}
}

func TestTrialWaitsForAnUpdateLock(t *testing.T) {
	w, sale := lockedTill(t, v1.Replicated)
	wantImage := func(after time.Duration, want string) {
		t.Helper()
		advance(t, w, after)
		if got := w.check.services["till"].Spec.Image; got != want {
			t.Fatalf("the image is %s, want %s", got, want)
		}
	}
	changeOnTrial(t, w, "till", 5*time.Minute, nextImage)
	wantImage(20*time.Minute, "hello:2")
	sale.end()
	wantImage(4*time.Minute, "hello:2")
	wantImage(2*time.Minute, "hello:1")
}

// Wherever the link fails between the end of one sale and the stop, the till can sell again, and finishes that sale.
func TestCutOffNodeGivesTheUpdateLockBack(t *testing.T) {
	for delay := time.Duration(0); delay < 300*time.Millisecond; delay += 10 * time.Millisecond {
		w, sale := lockedTill(t, v1.Global)
		changeTill(t, w, nextImage)
		advance(t, w, time.Minute)
		sale.end()
		advance(t, w, delay)
		w.Cut(0, 5*time.Minute)
		advance(t, w, time.Minute)
		if sale.state().Phase != host.Running { // the stop was quicker
			continue
		}
		if !sale.on.machine.BeginWork(sale.task) {
			t.Fatalf("cut off after %s, the node keeps the lock", delay)
		}
		advance(t, w, 15*time.Minute)
		sale.wantRunning(true)
		sale.end()
		advance(t, w, 2*time.Minute)
		sale.wantRunning(false)
	}
}
