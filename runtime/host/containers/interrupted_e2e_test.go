//go:build e2e

package containers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
)

// interruptedRunc makes a container, runs a command, and kills its shim. It deletes nothing, as when containerd has removed the bundle before it cleans
// up after the shim.
const interruptedRunc = `#!/bin/sh
case " $* " in *" delete "*) exit 0;; esac
%s "$@" || exit
case " $* " in *" create "*) %s; kill -9 $PPID;; esac
`

func TestShimKilledDuringStart(t *testing.T) {
	w := newHarness(t)
	group, runc, record := w.host.groups.Group("a"), w.host.programs.Runc, w.host.shims.RuncState("a")
	for left, command := range map[string]string{
		"process and record": "true",
		"process":            "rm -r " + record,
		"record":             fmt.Sprintf("%s --root %s kill a KILL", runc, filepath.Dir(record)),
	} {
		w.host.programs.Runc = filepath.Join(t.TempDir(), "runc")
		if err := os.WriteFile(w.host.programs.Runc, fmt.Appendf(nil, interruptedRunc, runc, command), 0o755); err != nil {
			t.Fatal(err)
		}
		a := task("a", "sleep")
		w.set(a)
		w.awaitPhase("a", host.Failed)
		w.host.programs.Runc = runc
		if pids, err := cgroups.PIDs(group); err != nil || len(pids) > 0 {
			t.Errorf("%s: processes %v are left: %v", left, pids, err)
		}
		if _, err := os.Stat(record); err == nil {
			t.Errorf("%s: runc's record is left", left)
		}
		w.startNext(&a)
		w.set()
		w.awaitNone()
		w.assertClean()
	}
}

// containerd keeps the bundle of a task if it cannot clean up after its shim, and makes no other of that name.
func TestBundleLeftBehind(t *testing.T) {
	w := newHarness(t)
	if err := os.MkdirAll(w.host.shims.Bundles("other")[0], 0o700); err != nil {
		t.Fatal(err)
	}
	a := task("a", "sleep")
	w.set(a)
	w.awaitNoOrphans() // the sweep is over, and cannot be what removes the next bundle
	b := task("b", "sleep")
	if err := os.Mkdir(w.host.shims.Bundles("b")[0], 0o700); err != nil {
		t.Fatal(err)
	}
	w.startNext(&b, a)
}

func TestRemovalKillsWhatIsInTheGroup(t *testing.T) {
	w := newHarness(t)
	w.set(task("a", "sleep"))
	w.awaitPhase("a", host.Running)
	stray := exec.CommandContext(t.Context(), "sleep", "infinity")
	if err := stray.Start(); err != nil {
		t.Fatal(err)
	}
	dirs, err := cgroups.Dirs(w.host.groups.Group("a"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no control group: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dirs[0], "cgroup.procs"), []byte(strconv.Itoa(stray.Process.Pid)), 0); err != nil {
		t.Fatal(err)
	}
	if err := w.host.shims.RemoveGroup("a"); err != nil {
		t.Fatal(err)
	}
	if err := stray.Wait(); err == nil {
		t.Error("the process was not killed")
	}
}
