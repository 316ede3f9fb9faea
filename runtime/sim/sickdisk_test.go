package sim

import (
	"fmt"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

var diskFaults = []v1.DiskFaultReason{v1.DiskReadOnly, v1.DiskStalled, v1.DiskNoInodes}

func withCheck(s *v1.Service) { s.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}} }

// What fails on a sick node runs elsewhere within a minute, and the node gets tasks again when it is well.
func TestSickDisk(t *testing.T) {
	for seed := range uint64(9) {
		w := smallSite(seed, 3)
		run(t, w, 10*time.Second)
		put(t, w, Service("web", "hello:1", 3, withCheck))
		settle(t, w, time.Minute)
		w.FailDisk(0, diskFaults[seed%3], 5*time.Minute)
		w.Crash(0, 1)
		run(t, w, time.Minute)
		if got := w.check.readyOff("n001"); got != 3 {
			t.Fatalf("seed %d: %d tasks are ready on the other nodes, want 3", seed, got)
		}
		run(t, w, 5*time.Minute)
		put(t, w, Service("web", "hello:1", 4, withCheck))
		settle(t, w, time.Minute)
		if got := tasksOn(w, "n001"); got != 1 {
			t.Fatalf("seed %d: the node that is well again has %d tasks, want 1", seed, got)
		}
	}
}

// A task without a check leaves a stalled node without a gap. One with a check stays while it passes.
func TestUncheckedTasksLeaveStalledDisk(t *testing.T) {
	w := smallSite(1, 2)
	run(t, w, 10*time.Second)
	put(t, w, Service("checked", "hello:1", 2, withCheck))
	put(t, w, Service("unchecked", "hello:1", 2, nil))
	settle(t, w, time.Minute)
	w.check.leastReady = map[string]int{"checked": 2, "unchecked": 2}
	w.FailDisk(0, v1.DiskStalled, time.Hour)
	run(t, w, time.Minute)
	if got := w.check.readyOff("n001"); got != 3 {
		t.Fatalf("%d tasks are ready on the other node, want 3", got)
	}
}

// A sick disk rolls back no good update, whether the tasks can leave it or not.
func TestUpdateBesideSickDisk(t *testing.T) {
	kinds := map[string]func(*v1.Service){
		"free":   func(*v1.Service) {},
		"global": func(s *v1.Service) { s.Spec.Mode, s.Spec.Replicas = v1.Global, nil },
		"writer": mounting(ownPath),
		"apart":  func(s *v1.Service) { s.Spec.Placement.MaxPerNode = 1 },
	}
	for name, kind := range kinds {
		for seed := range uint64(12) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				s := newSite(seed, []string{byApply, byGit}[seed%2])
				version := func(image string) *v1.Service {
					return Service("app", image, 3, func(s *v1.Service) { withCheck(s); kind(s) })
				}
				run(t, s.Cluster, 10*time.Second)
				s.mustSubmit(t, version("hello:1"))
				run(t, s.Cluster, v1.DefaultMonitor)
				s.FailDisk(0, diskFaults[seed%3], 20*time.Minute)
				run(t, s.Cluster, time.Duration(seed/6)*time.Minute)
				s.mustSubmit(t, version("hello:2"))
				run(t, s.Cluster, 2*time.Minute)
				if st := s.check.services["app"].Status; name == "free" && (st.Updated != 3 || st.Ready != 3) {
					t.Fatalf("%d tasks are updated and %d ready, want 3", st.Updated, st.Ready)
				}
				run(t, s.Cluster, 22*time.Minute)
				app := s.check.services["app"]
				if st := app.Status; app.Spec.Image != "hello:2" || st.Updated != 3 || st.Ready != 3 {
					t.Fatalf("%s has %d tasks updated and %d ready, want hello:2 and 3: %+v",
						app.Spec.Image, st.Updated, st.Ready, st.Rollout)
				}
			})
		}
	}
}

// A job that cannot start on a sick node runs on another one.
func TestJobLeavesSickDisk(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.pass(53 * time.Second)
	s.FailDisk(0, v1.DiskStalled, 10*time.Minute)
	s.create("report", "1 0 * * *", "quick", "", nil)
	s.pass(15 * time.Minute)
	if jobs := s.jobsOf("report"); len(jobs) != 1 || jobs[0].Status.Succeeded != 1 || jobs[0].Status.Failed != 0 {
		t.Fatalf("jobs = %+v, want one that has succeeded without a failure", jobs)
	}
	if starts := s.nodes[0].machine.Starts; len(starts) > 0 {
		t.Errorf("the sick node has started %v", starts)
	}
}

// A sick node gets no task even if there is no other one.
func TestOnlyNodeIsSick(t *testing.T) {
	w := smallSite(1, 1)
	w.FailDisk(0, v1.DiskReadOnly, 2*time.Minute)
	run(t, w, 30*time.Second)
	put(t, w, Service("web", "hello:1", 1, nil))
	run(t, w, 30*time.Second)
	if got, want := v1.TaskProblem(w.check.tasks["web-1-1"]), "1 node cannot write to its disk"; got != want {
		t.Fatalf("problem = %q, want %q", got, want)
	}
	settle(t, w, 2*time.Minute)
}

// A disk that is slow or full for a moment costs no files, and runs nothing twice that must not.
func TestPassingDiskFaultMovesNoData(t *testing.T) {
	scratch := mounting(v1.Mount{Path: "/tmp", EmptyDir: &v1.EmptyDir{Name: "tmp"}})
	for name, c := range map[string]struct {
		reason v1.DiskFaultReason
		kind   func(*v1.Service)
	}{
		"stalled":   {v1.DiskStalled, scratch},
		"singleton": {v1.DiskStalled, func(s *v1.Service) { s.Spec.Hostname, s.Spec.HostnameOrdinal = "app", true }},
		"full":      {v1.DiskNoSpace, scratch},
	} {
		w := smallSite(1, 2)
		run(t, w, 10*time.Second)
		put(t, w, Service("app", "hello:1", 1, c.kind))
		settle(t, w, time.Minute)
		w.FailDisk(0, c.reason, time.Minute)
		if c.reason == v1.DiskNoSpace {
			w.Crash(0, 1)
		}
		run(t, w, 5*time.Minute)
		if first := w.check.tasks["app-1-1"]; first == nil || !first.Status.Ready || first.Spec.Node != "n001" {
			t.Errorf("%s: the first task = %+v, want it ready on n001", name, first)
		}
	}
}

func TestDiskFaultIsPosted(t *testing.T) {
	s := runningSite(t, byApply, app{name: "till", version: 1})
	must(t, s.notify(v1.TopicDisk))
	s.FailDisk(0, v1.DiskReadOnly, 3*time.Minute)
	must(t, s.Run(10*time.Minute), s.heard("Failure n001 DiskFault", "Recovery n001 Recovered")())
}
