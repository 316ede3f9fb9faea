//go:build e2e

package node

import (
	"path/filepath"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// TestReleaseAdoptsSharedShim goes back to 0.2.1, which knows only shims with one task.
func TestReleaseAdoptsSharedShim(t *testing.T) {
	t.Parallel()
	released := filepath.Dir(releasedClient(t, "0.2.1"))
	w := startNode(t)
	current := w.BinDir
	restart := func(binDir string) {
		w.KillWarren()
		w.BinDir = binDir
		w.start()
		w.ready()
	}
	tasks := map[string]*v1.Task{}
	for _, name := range []string{"first", "crashes", "stays"} {
		w.Apply(service(name, image), "--wait")
		tasks[name] = w.awaitTask(name, "runs", ready)
	}
	if shims, err := w.Processes(testbed.Shim); err != nil || len(shims) != 1 {
		t.Fatalf("shims = %+v, %v; want one", shims, err)
	}

	restart(released)
	w.Ctl("delete", "service/first")
	pid := tasks["crashes"].Status.PID
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	w.awaitTask("crashes", "runs again", func(t *v1.Task) bool { return ready(t) && t.Status.PID != pid })
	for _, binDir := range []string{released, current, released} { // each start removes what it takes for leftovers
		restart(binDir)
		w.awaitNoOrphans("crashes-1-1", "stays-1-1")
		w.Ctl("exec", "task/stays-1-1", "--", "/hello", "-ask", "8080")
		w.checkAlive(tasks["stays"])
	}
	contains(t, "the log", w.Ctl("logs", "service/stays"), "GET /healthz")
	w.Ctl("delete", "service/stays")
	w.awaitNoOrphans("crashes-1-1")
}

func TestDeathOfShimIsReported(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	services, pid := []string{"shop", "till"}, 0
	for _, name := range services {
		w.Apply(service(name, image), "--wait")
		pid = w.awaitTask(name, "runs", ready).Status.PID
	}
	if err := syscall.Kill(parentOf(t, pid), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for _, name := range services {
		w.awaitTask(name, "runs again", func(t *v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
		for _, args := range [][]string{{"get", "events"}, {"describe", "service/" + name}, {"why", "service/" + name}} {
			contains(t, args[0], w.Ctl(args...), "ShimLost", name+"-1-1", "its shim died")
		}
	}
}
