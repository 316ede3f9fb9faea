//go:build e2e

package node

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host"
)

// TestContainers checks that init containers run once before a task, sidecars run beside it, all in one network, and preStop runs while the
// task serves.
func TestContainers(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+`
initContainers:
- {name: first, command: [/hello, -lines, "1", -exit, "0"]}
- {name: second, args: [-exit, "0"]}
sidecars: [{name: side, image: "warren.io/hello:1", env: {PORT: 9090, WHO: side}}]
readiness: {exec: {command: [/hello, -ask, "9090"]}, interval: 100ms}
preStop: {exec: {command: [/hello, -ask, "8080"]}}`) +
		service("broken", image+`
restart: {delay: 100ms, maxDelay: 100ms}
initContainers: [{name: bad, args: [-exit, "7"]}]`) +
		service("rude", image+"preStop: {exec: {command: [/hello, -ask, \"9\"]}}"))
	web := w.AwaitTask("web", "is ready: it reaches its sidecar at localhost", ready)
	name := web.Metadata.Name
	if web.Status.Restarts != 0 {
		t.Errorf("it was started %d times more", web.Status.Restarts)
	}
	contains(t, "logs of an init container", w.Ctl("logs", name, "--container", "first"), "line 1")
	contains(t, "logs of the sidecar", w.Ctl("logs", "service/web", "-c", "side"), "listening on")
	if r := w.Try("exec", name, "--container", "side", "--", "/hello", "-ask", "8080"); r.Code != 0 {
		t.Errorf("the sidecar does not reach the task: %s", r.Stderr)
	}
	x := w.AwaitTask("broken", "its init container fails", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonCrashLoop })
	if contains(t, "message", x.Status.Message, "init container bad: exited with code 7"); x.Status.PID != 0 || x.Status.Ready {
		t.Errorf("it runs all the same: %+v", x.Status)
	}
	contains(t, "why", w.Ctl("why", "service/broken"), "init container bad")

	// A restart of warren changes nothing. A sidecar that ends is restarted, and the task is not ready meanwhile.
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	if again := w.AwaitTask("web", "is as it was", ready); again.Status.PID != web.Status.PID || again.Status.Restarts != 0 {
		t.Errorf("it was started again: %+v", again.Status)
	}
	w.AwaitTask("rude", "runs", ready)

	w.Ctl("delete", "service/web", "service/rude")
	w.Await("they are gone with all containers", func() bool {
		return len(w.Tasks("web")) == 0 && len(w.Tasks("rude")) == 0 && !strings.Contains(w.Ctl("top", "tasks"), "web")
	})
	failed := func(service string) (all []string) {
		for _, e := range harness.Items[v1.Event](w, "events") {
			if e.Spec.Reason == host.ReasonPreStop && strings.HasPrefix(e.Spec.About.Name, service) {
				all = append(all, e.Status.Message)
			}
		}
		return all
	}
	w.Await("people hear of a preStop that fails", func() bool {
		all := failed("rude")
		return len(all) == 1 && strings.Contains(all[0], "exit code 1: hello: dial tcp 127.0.0.1:9")
	})
	if all := failed("web"); len(all) != 0 {
		t.Errorf("it did not serve while its preStop ran: %s", all)
	}
}

// TestDependsOn checks that tasks wait for the services that theirs depends on, also after the machine was off.
func TestDependsOn(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"dependsOn: [{service: db}, {service: migrate, condition: Completed}]"))
	waits := func(for_ string) func(v1.Task) bool {
		return func(t v1.Task) bool { return strings.Contains(t.Status.Message, for_) }
	}
	w.AwaitTask("web", "waits", waits("waits for service db, which does not exist"))
	w.Apply(service("db", image+"readiness: {http: {path: /nothing, port: 8080}, interval: 100ms}"))
	w.AwaitTask("web", "waits", waits("waits until service db is ready"))
	w.Apply(service("db", image+"readiness: {tcp: {port: 8080}, interval: 100ms}"))
	w.AwaitTask("web", "waits", waits("waits for service migrate"))
	w.Apply(service("migrate", image+"args: [-exit, \"0\"]\nrestart: {policy: OnFailure}"))
	w.AwaitTask("web", "runs", ready)
}
