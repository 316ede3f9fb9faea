//go:build e2e

package node

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const allowEverything = "---\napiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\n" +
	"spec: {allow: [Privileged, HostNetwork]}\n"

// lifecycleTask returns the spec of a task that runs testdata/lifecycle.
func lifecycleTask(dir, command string) string {
	return image + fmt.Sprintf("user: root\nmounts: [{hostPath: %s, path: /t, readOnly: true}]\ncommand: [%s]\n", dir, command)
}

// sharedParts returns what two processes have in common.
func sharedParts(a, b int) string {
	var same []string
	for _, name := range []string{"ns/pid", "ns/ipc", "root/dev/shm"} {
		x, errX := os.Stat(fmt.Sprintf("/proc/%d/%s", a, name))
		y, errY := os.Stat(fmt.Sprintf("/proc/%d/%s", b, name))
		if errX == nil && errY == nil && os.SameFile(x, y) {
			same = append(same, name[len(name)-3:])
		}
	}
	return strings.Join(same, " ")
}

// awaitIdleChild returns the process that "lifecycle parent" has started in a task.
func awaitIdleChild(w *harness.Node, t v1.Task) (child procfs.Proc) {
	w.T.Helper()
	mounts := func(pid int) string {
		link, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid))
		return link
	}
	w.Await("the child runs", func() bool {
		all, _ := procfs.AllProcs()
		for _, child = range all {
			if isIdleChild(child) && mounts(child.PID) == mounts(t.Status.PID) {
				return true
			}
		}
		return false
	})
	return child
}

func isIdleChild(p procfs.Proc) bool {
	args, _ := p.CmdLine()
	return strings.Join(args, " ") == "/t/lifecycle idle"
}

func TestNamespacesOfAnotherService(t *testing.T) {
	t.Parallel()
	dir := lifecycleDir(t)
	w := startNode(t, "--allow-host-path", dir)
	parent := lifecycleTask(dir, "/t/lifecycle, parent")
	w.Apply(allowEverything)
	w.Apply(service("display", parent+"hostNetwork: true"))
	owner := w.AwaitTask("display", "runs", ready)
	inside := func(t v1.Task, path string) string { return fmt.Sprintf("/proc/%d/root%s", t.Status.PID, path) }
	write(t, inside(owner, "/dev/shm/frame"), "pixels")
	queue, err := os.Create(inside(owner, "/dev/mqueue/keys"))
	if err != nil {
		t.Fatal(err)
	}
	queue.Close()

	w.Apply(service("kiosk", parent+"ipcOf: display\nrestart: {policy: Never}") +
		service("monitor", parent+`pidOf: display
init: true
readiness: {exec: {command: [/t/lifecycle, "true"]}}
sidecars: [{name: web, command: [/hello]}]`))
	awaitGuests := func() (kiosk, monitor v1.Task) {
		t.Helper()
		shares := func(want string) func(v1.Task) bool {
			return func(t v1.Task) bool { return ready(t) && sharedParts(t.Status.PID, owner.Status.PID) == want }
		}
		return w.AwaitTask("kiosk", "shares memory", shares("ipc shm")), w.AwaitTask("monitor", "shares PIDs", shares("pid"))
	}
	kiosk, monitor := awaitGuests()
	for _, path := range []string{"/dev/shm/frame", "/dev/mqueue/keys"} {
		if _, err := os.Stat(inside(kiosk, path)); err != nil {
			t.Error(err)
		}
	}

	w.KillWarren()
	w.StartAlone("--allow-host-path", dir)
	w.AwaitReady()
	w.Ctl("exec", monitor.Metadata.Name, "--", "/t/lifecycle", "true")
	awaitNextOwner := func() {
		t.Helper()
		owner = w.AwaitTask("display", "runs again", func(t v1.Task) bool {
			return ready(t) && t.Status.PID != owner.Status.PID
		})
	}
	syscall.Kill(owner.Status.PID, syscall.SIGKILL)
	awaitNextOwner()
	kiosk, monitor = awaitGuests()
	for _, guest := range []v1.Task{kiosk, monitor} {
		if s := guest.Status; s.Restarts != 1 || s.Failures != 0 || s.ExitReason != "NamespaceLost" {
			t.Errorf("%s after the crash of its owner: %+v", guest.Metadata.Name, s)
		}
	}

	w.Ctl("restart", "service/display")
	awaitNextOwner()
	_, monitor = awaitGuests()

	// The first process of warrenctl run would otherwise pass its stop signal to all that it can see.
	w.Apply(service("run", lifecycleTask(dir, "/dev/warren/attach, /t/lifecycle, idle")+"pidOf: display"))
	w.AwaitTask("run", "waits for a client", ready)
	write(t, inside(owner, "/dev/shm/frame"), "pixels")
	ofOwner, ofGuest := awaitIdleChild(w, owner), awaitIdleChild(w, monitor)
	w.Ctl("delete", "service", "kiosk", "monitor", "run", "--wait")
	if !isIdleChild(ofOwner) || isIdleChild(ofGuest) {
		t.Errorf("the owner's child runs: %v; the guest's: %v", isIdleChild(ofOwner), isIdleChild(ofGuest))
	}
	if _, err := os.Stat(inside(owner, "/dev/shm/frame")); err != nil {
		t.Errorf("the owner has lost its shared memory: %v", err)
	}
}

func TestNamespacesOfTheNode(t *testing.T) {
	t.Parallel()
	dir := lifecycleDir(t)
	w := startNode(t, "--allow-host-path", dir)
	parent := lifecycleTask(dir, "/t/lifecycle, parent")
	w.Apply(allowEverything)
	w.Apply(service("top", parent+"hostPID: true") + service("x11", parent+"hostIPC: true") +
		service("guest", parent+"pidOf: top"))
	top, x11 := w.AwaitTask("top", "runs", ready), w.AwaitTask("x11", "runs", ready)
	for task, want := range map[*v1.Task]string{&top: "pid", &x11: "ipc shm"} {
		if got := sharedParts(task.Status.PID, w.Cmd.Process.Pid); got != want {
			t.Errorf("%s shares %q with its node, want %q", task.Metadata.Name, got, want)
		}
	}
	contains(t, "why", w.Try("why", "service/guest").Out, "has no PID namespace of its own: it has pidOf or hostPID")
	w.Ctl("exec", top.Metadata.Name, "--", "/t/lifecycle", "true")

	child, stranger := awaitIdleChild(w, top), awaitIdleChild(w, x11)
	syscall.Kill(top.Status.PID, syscall.SIGKILL)
	top = w.AwaitTask("top", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
	if isIdleChild(child) {
		t.Error("a crash has left a process")
	}
	child = awaitIdleChild(w, top)
	w.Ctl("delete", "service", "top", "--wait")
	if isIdleChild(child) || !isIdleChild(stranger) {
		t.Errorf("its child runs: %v; that of another task: %v", isIdleChild(child), isIdleChild(stranger))
	}
}
