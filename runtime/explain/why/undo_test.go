package why

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// breakConfig leaves a service with three tasks that crash since a change of their Config.
func breakConfig(t *testing.T, forwardOnly bool) *rig {
	config := func(value string) store.Op {
		c := meta.New[v1.Config]("site")
		c.Spec.Put("a", []byte(value))
		return store.Op{Verb: store.Put, Key: c.Key(), Object: c, Guard: store.Any}
	}
	r := newRig(t)
	r.as("user root", config("good"), r.web(func(s *v1.Service) {
		s.Spec.Replicas, s.Spec.Mounts = new(3), []v1.Mount{{Path: "/a", Config: "site", Key: "a"}}
		s.Spec.Update = &v1.Update{Order: v1.StopFirst, Parallelism: 3, ForwardOnly: forwardOnly}
	}))
	r.run("web-1-1", "web-2-2", "web-3-3")
	r.as("user eve", config("bad"))
	for _, old := range []string{"web-1-1", "web-2-2", "web-3-3"} {
		r.status(old, func(s *v1.TaskStatus) { s.Ready, s.PID = false, 0 })
	}
	for i, task := range []string{"web-1-4", "web-2-5", "web-3-6"} {
		r.status(task, func(s *v1.TaskStatus) { crash(s); s.Failures = 2 - i/2 })
		r.words = append(r.words, "12:00:0"+task[4:5]+" reading /a", "unknown directive")
	}
	return r
}

func TestBrokenConfigLeadsWithCauseAndUndo(t *testing.T) {
	answer := breakConfig(t, false).ask("Service", "web")
	lines := strings.Split(answer, "\n")
	want := []string{"  web-1-4 wrote: 12:00:03 reading /a (3 times)", "  web-1-4 wrote: unknown directive (3 times)",
		"try: warrenctl rollout undo service/web   # returns to revision 1, before the change of config/site"}
	if !strings.HasPrefix(answer, "service/web is down: ") || !slices.Equal(lines[1:4], want) {
		t.Errorf("got\n%s\nwant the cause, and then\n%s", answer, strings.Join(want, "\n"))
	}
	if strings.Count(answer, "exited with code") != 1 || !slices.Contains(lines, "  in the same state as web-1-4: web-2-5, web-3-6") {
		t.Errorf("want one description for all tasks:\n%s", answer)
	}
}

func TestEventsAreLeftToTheirVerbIfAnUndoHelps(t *testing.T) {
	answer := breakConfig(t, false).ask("Service", "web")
	if strings.Contains(answer, "Updating:") || !strings.Contains(answer, "was changed by user eve") ||
		!strings.Contains(answer, "try: warrenctl events --for service/web") {
		t.Errorf("want the change, but no other event:\n%s", answer)
	}
}

func TestNoUndoWhereItIsNoRemedy(t *testing.T) {
	first := newRig(t)
	first.as("user root", first.web(replicas(1)))
	first.status("web-1-1", crash)
	for name, r := range map[string]*rig{"the first revision": first, "forwardOnly": breakConfig(t, true)} {
		if answer := r.ask("Service", "web"); strings.Contains(answer, "try: warrenctl rollout undo") {
			t.Errorf("%s:\n%s", name, answer)
		}
	}
}
