package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// runningService returns a service and its task, which has been ready since noon.
func runningService() (*v1.Service, *v1.Task) {
	s, t := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1-1")
	s.Spec.Image = "a:1"
	s.SetDefaults()
	s.Metadata.Created, s.Metadata.Generation = noon, 1
	s.Status = v1.ServiceStatus{ObservedGeneration: 1, Desired: 1, Tasks: 1, Updated: 1, Ready: 1}
	t.Metadata.Created, t.Spec.Service, t.Spec.Image = noon, "web", "a:1"
	t.Status.Phase, t.Status.Ready, t.Status.StartedAt = v1.TaskRunning, true, noon
	return s, t
}

// How long tasks have been up, and what they know before their service does.
func TestWaitsForTasksThatStayUp(t *testing.T) {
	web, runs := runningService()
	now := func() time.Time { return noon.Add(4 * time.Second) }
	begin := func(change func(*v1.Task)) *Judge {
		j := NewJudge([]meta.Key{web.Key()}, now, nil)
		x := runs.Clone().(*v1.Task)
		change(x)
		j.TakeAll([]meta.Object{web, x})
		return j
	}
	update := func(j *Judge, x *v1.Task) { j.TakeCommit([]store.Change{{Key: x.Key(), Object: x}}) }
	settled := func(j *Judge) bool { return j.assess(web).Health == health.Healthy }
	same := func(*v1.Task) {}
	j := begin(same)
	if left := j.remainingTrial(web); !settled(j) || left > minUptime-4*time.Second || left < minUptime/2 {
		t.Errorf("a task that runs for 4 s has to do so for %s more; settled: %t", left, settled(j))
	}
	again := runs.Clone().(*v1.Task)
	again.Status.StartedAt = noon.Add(-time.Hour) // by a clock that is wrong
	if update(j, again); j.remainingTrial(web) < minUptime/2 {
		t.Error("a process that began before our eyes counts from when its node says")
	}
	if j = begin(func(x *v1.Task) { x.Status.StartedAt = noon.Add(-time.Hour) }); j.remainingTrial(web) > 0 {
		t.Error("what has been running for an hour is waited for")
	}
	crashed := runs.Clone().(*v1.Task)
	crashed.Status.Ready = false
	if update(j, crashed); settled(j) {
		t.Error("a task that has just ended is settled, since its service has not heard of it")
	}
	for _, phase := range []v1.TaskPhase{v1.TaskFailed, v1.TaskRejected} {
		if settled(begin(func(x *v1.Task) { x.Status.Phase, x.Status.Ready = phase, false })) {
			t.Errorf("a task that is %s is settled", phase)
		}
	}
	if settled(begin(func(x *v1.Task) { x.Status.Failures = 1 })) {
		t.Error("a task that crashes again and again is settled")
	}
}
