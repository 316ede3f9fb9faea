//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// dirFlags returns the flags that name the node.
func dirFlags(w *harness.Node) []string {
	return []string{"--data-dir", w.DataDir, "--run-dir", w.RunDir}
}

// awaitNoProcesses waits until the host has no processes: a shim ends a moment after its task.
func awaitNoProcesses(w *harness.Node) {
	w.T.Helper()
	w.Await("no process is left", func() bool { left, err := w.Processes(); return err == nil && len(left) == 0 })
}

// TestEndsLeaveTasksRunning checks that SIGTERM, warren stop and kill -9 end warren and nothing else.
func TestEndsLeaveTasksRunning(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	kept := w.Tasks("web")
	for name, end := range map[string]func(){
		"SIGTERM": w.Terminate,
		"warren stop": func() {
			if r := w.Warren("stop"); r.Code != 0 || r.Out != "" {
				t.Errorf("warren stop: %+v", r)
			}
			harness.Must(w.T, w.AwaitExit())
		},
		"kill -9": func() {
			w.KillWarren()
		},
	} {
		end()
		if a := w.Get("/readyz"); a.Code != 0 {
			t.Errorf("after %s somebody answers: %+v", name, a)
		}
		for _, task := range kept {
			checkAlive(w, task)
		}
		w.StartAlone()
		w.AwaitReady()
		for i, task := range w.CurrentTasks("web") {
			if task.Status.PID != kept[i].Status.PID || task.Status.Restarts != 0 || !ready(task) {
				t.Errorf("after %s: %s is %+v", name, task.Metadata.Name, task.Status)
			}
		}
	}
	if r := w.Warren("stop", "--run-dir", t.TempDir()); r.Code != 1 || !strings.HasPrefix(r.Stderr, "warren: ") {
		t.Errorf("stop of none: %+v", r)
	}
	twice := w.Warren("run")
	if twice.Code != 1 || !strings.Contains(twice.Stderr, "another warren is using it") {
		t.Errorf("a second warren: %+v", twice)
	}
	w.AwaitReady()
}

// TestStopTasks shuts a machine's tasks down, with warren running or killed a moment before.
func TestStopTasks(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	before := w.Tasks("web")
	for i, killed := range []bool{false, true} {
		if killed {
			w.KillWarren()
		}
		if r := w.Warren("stop", "--tasks"); r.Code != 0 {
			t.Fatalf("warren stop --tasks, killed before %t: %+v", killed, r)
		}
		if !killed {
			harness.Must(w.T, w.AwaitExit())
		}
		awaitNoProcesses(w)
		w.StartAlone()
		w.Await("they start again", func() bool { return w.Service("web").Status.Ready == 2 && len(w.Tasks("web")) == 2 })
		names := map[string]bool{}
		for _, task := range w.CurrentTasks("web") {
			names[task.Metadata.Name] = true
			visit(w, task)
		}
		if !names[before[0].Metadata.Name] || !names[before[1].Metadata.Name] {
			t.Errorf("they were replaced: %v", names)
		}
		w.Await(fmt.Sprintf("the log tells of %d starts and the stops between", i+2), func() bool {
			log := w.Ctl("logs", "task/"+before[0].Metadata.Name)
			return strings.Count(log, "listening") == i+2 && strings.Count(log, "stopping on terminated") == i+1
		})
	}
}

// A node whose stop is interrupted must not run on without its tasks, and report them as running.
func TestInterruptedStopOfTasks(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"args: [-stop-slow, 3s]"), "--wait")
	const script = `"$0" stop --tasks & until grep -rqs stopping "$1"/logs/web-*; do sleep 0.1; done; kill $!`
	w.Run("", "/bin/sh", "-c", "PATH=/usr/bin:/bin; "+script, w.Binary("warren"), w.DataDir)
	harness.Must(w.T, w.AwaitExit())
	awaitNoProcesses(w)
}

func TestReset(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	w.Apply(service("gone", image), "--wait")
	w.Await("it has written a line", func() bool { return w.Try("logs", "gone").Out != "" })
	w.Ctl("delete", "service/gone")
	w.Await("its log is kept", func() bool {
		logs, _ := filepath.Glob(w.DataDir + "/logs/.kept/gone-*")
		return len(logs) > 0
	})
	kept := w.Tasks("web")
	reset := append([]string{"reset"}, dirFlags(w)...)
	if r := w.Warren(append(reset, "--yes")...); r.Code != 1 || !strings.Contains(r.Stderr, "warren is running with") || !strings.Contains(r.Stderr, "try: warren stop") {
		t.Errorf("reset of a node that runs: %+v", r)
	}
	w.Terminate()
	for _, answer := range []string{"", "no\n", "y\n"} {
		r := w.Run(answer, w.Binary("warren"), reset...)
		if r.Code != 1 || !strings.Contains(r.Stderr, "Type yes to continue") || !strings.Contains(r.Stderr, "nothing was removed") {
			t.Errorf("reset after %q: %+v", answer, r)
		}
	}
	for _, task := range kept {
		checkAlive(w, task)
	}
	if r := w.Run("yes\n", w.Binary("warren"), reset...); r.Code != 0 {
		t.Fatalf("reset: %+v", r)
	}
	awaitNoOrphans(w)
	awaitNoProcesses(w)
	for _, dir := range []string{w.DataDir, w.RunDir} {
		if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
			t.Errorf("%s still holds %v", dir, entries)
		}
	}
	groups, _ := filepath.Glob("/sys/fs/cgroup/*/warren-" + w.Instance)
	more, _ := filepath.Glob("/sys/fs/cgroup/warren-" + w.Instance)
	if groups = append(groups, more...); len(groups) > 0 {
		t.Errorf("control groups are left: %q", groups)
	}
	if r := w.Run("", "ip", "-o", "link"); strings.Contains(r.Out, "warren") || strings.Contains(r.Out, "wv") {
		t.Errorf("links are left: %s", r.Out)
	}
	if r := w.Run("", "nft", "list", "ruleset"); r.Code == 0 && strings.Contains(r.Out, "warren") {
		t.Errorf("rules are left: %s", r.Out)
	}
	if r := w.Warren(append(reset, "--yes")...); r.Code != 1 || !strings.Contains(r.Stderr, "there is no node in") {
		t.Errorf("a second reset: %+v", r)
	}

	// The machine is clean again.
	w.StartAlone()
	w.AwaitReady()
	if n := len(harness.Items[json.RawMessage](w, "services")); n != 0 {
		t.Errorf("%d services came back", n)
	}
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait")
}

// TestReboot checks that the same tasks start again in their slots after a power cut.
func TestReboot(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2") + service("once", image+"args: [-exit, \"0\"]\nrestart: {policy: OnFailure}"))
	w.Await("two run", func() bool { return w.Service("web").Status.Ready == 2 })
	w.AwaitTask("once", "is complete", inPhase(v1.TaskComplete))
	before := w.Tasks("web")
	w.CutPower()
	w.StartAlone()
	w.AwaitCtl("get", "nodes")
	if r := w.Try("image", "list"); r.Code != 0 { // the stored state still says that the node is ready
		t.Errorf("nodes are shown before containers are up: %+v", r)
	}
	w.AwaitReady()
	w.Await("they run again", func() bool {
		all := w.Tasks("web")
		return w.Service("web").Status.Ready == 2 && len(all) == 2 && all[0].Status.Restarts > 0 && all[1].Status.Restarts > 0
	})
	for i, task := range w.CurrentTasks("web") {
		old := before[i]
		if task.Metadata.Name != old.Metadata.Name || task.Status.Address != old.Status.Address || task.Status.Failures != 0 {
			t.Errorf("%s at %s became %s at %s, failures %d", old.Metadata.Name, old.Status.Address, task.Metadata.Name, task.Status.Address, task.Status.Failures)
		}
		if task.Status.Restarts != 1 {
			t.Errorf("%s: one reboot is counted as %d restarts", task.Metadata.Name, task.Status.Restarts)
		}
		checkAlive(w, task)
	}
	if done := w.AwaitTask("once", "stays complete", inPhase(v1.TaskComplete)); done.Status.Restarts != 0 {
		t.Errorf("what was complete was started again: %+v", done.Status)
	}
	if left := w.Orphans(t, before[0].Metadata.Name, before[1].Metadata.Name); len(left) > 0 {
		for _, l := range left {
			if !strings.Contains(l, "once-1-1") { // its remains stay for inspection until it is deleted
				t.Errorf("left: %s", l)
			}
		}
	}
}

// TestRunDirectoryRemoved clears /run while warren is stopped. Its tasks run again, names are answered, and everything can be stopped.
func TestRunDirectoryRemoved(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"ports: [{port: 80, targetPort: 8080}]"), "--wait")
	probe := taskWithTools(w, "probe", "")
	w.Await("web has an address", func() bool { return lookup(w, probe, "web") == harness.Item[v1.VIP](w, "vips", "web").Spec.Address })
	w.Terminate()
	w.Run("", "rm", "-rf", "--one-file-system", w.RunDir) // without what is mounted there
	w.StartAlone()
	w.AwaitReady()
	probe = w.AwaitTask("probe", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts > 0 })
	w.Ctl("cp", insideProgram(t), probe.Metadata.Name+":/inside")
	w.Await("web has an address again", func() bool { return lookup(w, probe, "web") == harness.Item[v1.VIP](w, "vips", "web").Spec.Address })
	if r := w.Warren("stop", "--tasks"); r.Code != 0 {
		t.Fatalf("warren stop --tasks: %+v", r)
	}
	harness.Must(w.T, w.AwaitExit())
	awaitNoProcesses(w)
}
