//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestDevices checks that tasks have devices for themselves, also across a restart of warren and an update, and that a task without one
// says which is missing.
func TestDevices(t *testing.T) {
	t.Parallel()
	w := startNode(t, "--device", "disk=/dev/loop5", "--device", "disk=/dev/loop6")
	ask := image + "devices: [{class: disk}]"
	w.Apply(service("one", ask)+service("two", ask), "--wait")
	one, two := w.AwaitTask("one", "runs", ready), w.AwaitTask("two", "runs", ready)
	devicesOf(w, one, two)
	w.KillWarren()
	w.StartAlone("--device", "disk=/dev/loop5", "--device", "disk=/dev/loop6")
	w.AwaitReady()
	w.Apply(service("three", ask))
	task := w.AwaitTask("three", "says why it is pending", func(t v1.Task) bool { return len(t.Status.Pending) == 1 })
	if p := task.Status.Pending[0]; p.Cause != "device" {
		t.Errorf("%+v", p)
	}
	contains(t, "why", w.Ctl("why", "service/three"), "node n1 lacks a device disk: 0 of 2 is free")
	contains(t, "description", w.Ctl("describe", "node/n1"), "disk 2")

	w.Apply(service("two", ask+"\nenv: {NEW: 1}"), "--wait")
	w.Ctl("delete", "service/one")
	devicesOf(w, w.AwaitTask("two", "runs anew", func(t v1.Task) bool { return ready(t) && t.Metadata.Name != two.Metadata.Name }), w.AwaitTask("three", "runs", ready))
}

// devicesOf checks that each task has one device of each kind and may use it.
func devicesOf(w *harness.Node, tasks ...v1.Task) {
	w.T.Helper()
	var all []string
	for _, task := range tasks {
		s := &fieldCheck{T: w.T, w: w, task: task, hello: visit(w, task)}
		for _, path := range []string{"/dev/loop5", "/dev/loop6"} {
			var own, real unix.Stat_t
			if unix.Stat(s.path(path), &own) != nil {
				continue
			}
			all = append(all, path)
			s.env("WARREN_DEVICE_DISK=" + path)
			if err := unix.Stat(path, &real); err != nil || own.Rdev != real.Rdev {
				w.T.Errorf("%s of %s is another device: %v", path, task.Metadata.Name, err)
			}
			rules, err := os.ReadFile(filepath.Join("/sys/fs/cgroup/devices/warren-"+w.Instance, task.Metadata.Name, "devices.list"))
			if rule := "b 7:" + strings.TrimPrefix(path, "/dev/loop") + " rwm\n"; err == nil && !strings.Contains(string(rules), rule) {
				w.T.Errorf("%s may not use %s: %s", task.Metadata.Name, path, rules)
			}
		}
	}
	slices.Sort(all)
	if !slices.Equal(all, []string{"/dev/loop5", "/dev/loop6"}) {
		w.T.Errorf("the tasks have %q", all)
	}
}

// TestSidecarOptions checks that a sidecar has its own capabilities, devices and terminal. The device belonged to the init container
// before.
func TestSidecarOptions(t *testing.T) {
	t.Parallel()
	w := startNode(t, "--device", "disk=/dev/loop7")
	w.Apply(service("web", image+`
initContainers: [{name: first, args: [-exit, "0"], devices: [{class: disk}]}]
sidecars:
- {name: side, command: [/hello], env: {PORT: 9090}, devices: [{class: disk}], capabilities: {drop: [ALL], add: [NET_ADMIN]}, tty: true}`), "--wait")
	web := w.AwaitTask("web", "runs", ready)
	if web.Status.Restarts != 0 || !slices.Equal(web.Status.Devices, []string{"/dev/loop7"}) {
		t.Errorf("%+v", web.Status)
	}
	contains(t, "description", w.Ctl("describe", "task/"+web.Metadata.Name), "/dev/loop7")
	paths, _ := filepath.Glob(filepath.Join(w.RunDir, "containerd/*/*/"+v1.ContainerName(web.Metadata.Name, "side")+"/init.pid"))
	if len(paths) != 1 {
		t.Fatalf("process of the sidecar: %q", paths)
	}
	pid, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	own := web
	if own.Status.PID, err = strconv.Atoi(string(pid)); err != nil {
		t.Fatal(err)
	}
	side, task := &fieldCheck{T: t, w: w, task: own}, &fieldCheck{T: t, w: w, task: web}
	contains(t, "status of the sidecar", side.proc("status"), "CapEff:\t0000000000001000\n")
	contains(t, "status of the task", task.proc("status"), "CapEff:\t00000000a80425fb\n")
	for _, x := range []struct {
		*fieldCheck
		has bool
	}{{side, true}, {task, false}} {
		out, _ := os.Readlink("/proc/" + strconv.Itoa(x.task.Status.PID) + "/fd/1")
		x.equal("terminal", strings.HasPrefix(out, "/dev/pts/") || out == "/0", x.has)
		_, err := os.Stat(x.path("/dev/loop7"))
		x.equal("device", err == nil, x.has)
	}
}

// TestExamplesOfDevices runs the examples where their requirements are met.
func TestExamplesOfDevices(t *testing.T) {
	t.Parallel()
	w := startNode(t, "--device", "serial=/dev/loop7")
	w.Apply("---\napiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [Privileged, HostNetwork]}\n")
	w.Ctl("cluster", "set", "api-read=dashboard:Service,Task")
	w.Ctl("cluster", "set", "docker-socket=log-viewer:all")
	w.Ctl("apply", "-f", "../../manifests/privileged", "-f", "../../manifests/devices", "--wait")
}
