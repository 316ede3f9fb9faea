package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func crash(s *v1.TaskStatus) {
	s.Phase, s.Failures, s.ExitCode, s.Message = v1.TaskRunning, 1, new(3), "exited with code 3; started again at 12:09:05Z"
}

const crashed = "is not running: it exited with code 3; its restart is due at 12:09:05Z"

func TestNewServiceThatCrashes(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.status("web-1-1", crash)
	r.words = []string{"no database"}
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 "+crashed, "web-1-1 wrote: no database")
}

func TestChangedConfig(t *testing.T) {
	config := func(key, value string) store.Op {
		c := meta.New[v1.Config]("site")
		c.Spec.Put(key, []byte(value))
		return store.Op{Verb: store.Put, Key: c.Key(), Object: c, Guard: store.Any}
	}
	r := newRig(t)
	r.as("user root", config("a", "good"), r.web(func(s *v1.Service) {
		s.Spec.Mounts = []v1.Mount{{Path: "/a", Config: "site", Key: "a"}}
	}))
	r.run("web-1-1")
	r.as("user ann", config("b", "good"))
	r.says("Service", "web", "service/web cannot update or replace its tasks: "+
		"config site has no key a, which the mount at /a names; add it there, or name another one",
		"config/site, which it uses, was changed by user ann")
	r.as("user eve", config("a", "bad"))
	r.status("web-1-2", crash)
	r.says("Task", "web-1-2", "task/web-1-2 "+crashed, "user eve changed config/site")
	r.says("Service", "web", "service/web is not up to date: the update is waiting for web-1-2, which "+crashed,
		"config/site, which it uses, was changed by user eve")
}
