package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// other makes a service beside web.
func (r *rig) other(name string, change func(*v1.Service)) {
	r.t.Helper()
	s := meta.New[v1.Service](name)
	s.Spec.Image = "hello:1"
	change(s)
	r.as("user root", store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any})
}

// Who waits for a service hears how it stands with that, and with those that it waits for itself.
func TestWaitsForServices(t *testing.T) {
	r := newRig(t)
	waits := func(task, message string) {
		r.status(task, func(s *v1.TaskStatus) { s.Phase, s.Reason, s.Message = v1.TaskPreparing, v1.ReasonDependency, message })
	}
	r.other("migrate", func(s *v1.Service) { s.Spec.Restart.Policy = v1.RestartNever })
	r.other("db", func(s *v1.Service) {
		s.Spec.DependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
	})
	r.as("user root", r.web(func(s *v1.Service) {
		s.Spec.DependsOn = []v1.Dependency{{Service: "cache", Optional: true}, {Service: "db"}}
	}))
	r.status("migrate-1-1", func(s *v1.TaskStatus) {
		s.Phase, s.Message, s.FinishedAt = v1.TaskFailed, "exited with code 1", r.now
	})
	waits("db-1-1", "waits until service migrate is completed")
	waits("web-1-1", "waits until service db is ready")
	const failed = "that service has failed, and stays failed until a user changes or restarts service migrate: migrate-1-1 failed 0s ago and will not be restarted: exited with code 1; spec.restart.policy is Never"
	r.says("Task", "db-1-1", "task/db-1-1 is not running yet: it waits until service migrate is completed; "+failed, "try: warrenctl why service/migrate")
	r.says("Task", "web-1-1", "task/web-1-1 is not running yet: it waits until service db is ready; db-1-1 is not running yet: it waits until service migrate is completed; "+failed,
		"try: warrenctl why service/db")

	r.other("migrate", func(s *v1.Service) {})
	r.says("Task", "db-1-1", "task/db-1-1 is not running yet: it waits until service migrate is completed; "+
		"that will never happen, since its tasks are always restarted: give it restart: {policy: OnFailure}")
	r.other("db", func(s *v1.Service) { s.Spec.Replicas = new(0) })
	r.says("Task", "web-1-1", "task/web-1-1 is not running yet: it waits until service db is ready; that service has no tasks: spec.replicas is 0")
}

// What another container of a task has to say is in its own log.
func TestFailedInitContainer(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(func(s *v1.Service) {
		s.Spec.InitContainers = []v1.Container{{Name: "mi", Args: []string{"x"}}, {Name: "migrate", Args: []string{"x"}}}
	}))
	r.status("web-1-1", func(s *v1.TaskStatus) {
		s.Phase, s.Reason, s.Failures, s.Message = v1.TaskPreparing, v1.ReasonCrashLoop, 3, "init container migrate: exited with code 7; started again at 12:00:05Z"
	})
	r.words = []string{"no such table"}
	r.says("Task", "web-1-1", "task/web-1-1 is not running: its init container migrate: exited with code 7; its restart is due at 12:00:05Z (3 failures in a row)",
		"migrate wrote: no such table", "try: warrenctl logs web-1-1 -c migrate --tail 20")
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is not running: its init container migrate: exited with code 7; its restart is due at 12:00:05Z (3 failures in a row)",
		"try: warrenctl logs web-1-1 -c migrate --tail 20")
}

// After a rollback the tasks have other content than the Secrets and Configs, and why names these.
func TestTakenBackWithConfigs(t *testing.T) {
	r := newRig(t)
	page := meta.New[v1.Config]("page")
	page.Spec.Data = map[string]string{"a": "old"}
	same := meta.New[v1.Config]("same")
	r.as("user root", store.Op{Verb: store.Put, Key: page.Key(), Object: page, Guard: store.Any}, store.Op{Verb: store.Put, Key: same.Key(), Object: same, Guard: store.Any})
	r.as("user root", r.web(func(s *v1.Service) {
		s.Spec.Readiness, s.Spec.Mounts = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}, []v1.Mount{{Path: "/page", Config: "page"}, {Path: "/same", Config: "same"}}
	}))
	r.run("web-1-1")
	o, _ := r.mem.Get(t.Context(), page.Key())
	again := o.Clone().(*v1.Config)
	again.Spec.Data["a"] = "new"
	r.as("user root", store.Op{Verb: store.Put, Key: page.Key(), Object: again, Guard: store.Any},
		r.web(func(s *v1.Service) { s.Spec.Command = []string{"/nonsense"} }))
	r.status("web-1-2", func(s *v1.TaskStatus) { s.Phase, s.Failures, s.Message = v1.TaskRunning, 5, "exited with code 3" })
	r.says("Service", "web", "service/web was rolled back to revision 1 because revision 2 failed: web-1-2 keeps failing: exited with code 3",
		"its tasks have config/page as in revision 1, not the current content")
}
