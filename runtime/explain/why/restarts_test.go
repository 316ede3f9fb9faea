package why

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

const healthy = "service/web is healthy: all 3 tasks are running"

// restartRig returns a service with three tasks that have run for some time.
func restartRig(t *testing.T, age time.Duration) *rig {
	r := newRig(t)
	r.as("user root", r.web(replicas(3)))
	r.run("web-1-1", "web-2-2", "web-3-3")
	r.now = r.now.Add(age)
	return r
}

// restarted reports that a task was killed and runs again.
func (r *rig) restarted(task string, restarts, failures int, reason string) {
	code := 137
	r.status(task, func(s *v1.TaskStatus) {
		s.Restarts, s.Failures, s.ExitCode, s.ExitReason, s.StartedAt = restarts, failures, &code, reason, r.now
	})
}

func TestKeepsRestarting(t *testing.T) {
	const killed = "service/web keeps restarting: web-2-2 has been running on node n1 for 0s, after 4 restarts: its process was killed by signal 9"
	t.Run("failures in a row", func(t *testing.T) {
		r := restartRig(t, 24*time.Hour)
		r.restarted("web-2-2", 4, 4, "")
		r.says("Service", "web", killed, "warrenctl logs web-2-2")
	})
	t.Run("the failures are forgotten", func(t *testing.T) {
		r := restartRig(t, 24*time.Hour)
		spec := v1.EventSpec{About: taskKey("web-2-2"), Type: v1.EventWarning, Reason: v1.ReasonCrashLoop, Source: "agent/tasks"}
		r.put(spec.Repeat(nil, "failed 3 times in a row", r.now))
		r.restarted("web-2-2", 4, 0, "")
		r.says("Service", "web", killed)
		r.now = r.now.Add(restartPeriod)
		r.says("Service", "web", healthy, "after 4 restarts")
	})
	t.Run("each process runs for a minute", func(t *testing.T) {
		r := restartRig(t, 3*time.Minute)
		r.restarted("web-2-2", 4, 0, "")
		r.says("Service", "web", killed)
	})
	t.Run("several tasks", func(t *testing.T) {
		r := restartRig(t, 24*time.Hour)
		r.restarted("web-1-1", 1, 0, "")
		r.restarted("web-2-2", 4, 2, "")
		r.says("Service", "web", killed, "web-1-1 has been running")
	})
}

func TestHealthyAfterRestarts(t *testing.T) {
	r := restartRig(t, 24*time.Hour)
	r.restarted("web-2-2", 4, 1, "")
	r.says("Service", "web", healthy, "after 4 restarts")
	for _, task := range []string{"web-1-1", "web-2-2", "web-3-3"} {
		r.restarted(task, 5, 0, lost)
	}
	r.says("Service", "web", healthy)
}

func TestCauseOfARestartIsNotGuessed(t *testing.T) {
	r := restartRig(t, time.Hour)
	r.status("web-2-2", func(s *v1.TaskStatus) { s.Restarts = 1 })
	r.says("Service", "web", healthy, "after 1 restart: the cause is unknown")
	r.restarted("web-2-2", 1, 0, "Unconfirmed")
	r.says("Service", "web", healthy, "after 1 restart: it was stopped since no manager confirmed")
}
