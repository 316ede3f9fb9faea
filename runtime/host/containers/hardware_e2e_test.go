//go:build e2e

package containers

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/devices"
)

// No driver has localMajor, so the error of opening such a device tells whether the task may.
const (
	localMajor    = 60
	deviceAllowed = "no such device or address"
	deviceDenied  = "operation not permitted"
)

func (w *harness) succeeds(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// read returns the content of a file in a task, or the error of reading it.
func (w *harness) read(task, file string) string { return w.see(task, file)[file].Text }

func (w *harness) expectText(task, file, want string) {
	w.t.Helper()
	if got := w.read(task, file); !strings.Contains(got, want) {
		w.t.Errorf("%s of %s: got %q, want %q", file, task, got, want)
	}
}

func (w *harness) mknod(path string, major, minor uint32) {
	w.t.Helper()
	w.succeeds(errors.Join(unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(major, minor))), os.Chmod(path, 0o666)))
}

// newDevHarness returns a directory that stands in for the machine's /dev. Its tty0 is a device of the class serial.
func newDevHarness(t *testing.T) (w *harness, dev string) {
	w = emptyHarness(t)
	dev = w.shared() + "/dir"
	w.succeeds(unix.Mount("tmpfs", dev, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { _ = unix.Unmount(dev, unix.MNT_DETACH) })
	w.succeeds(errors.Join(os.Mkdir(dev+"/pts", 0o755), unix.Mount("devpts", dev+"/pts", "devpts", 0, "newinstance")))
	w.succeeds(unix.Mount("", dev, "", unix.MS_SHARED|unix.MS_REC, "")) // as under systemd
	w.mknod(dev+"/null", 1, 3)
	w.mknod(dev+"/ptmx", 5, 2)
	for minor, name := range []string{"tty0", "console", "sensor"} {
		w.mknod(dev+"/"+name, localMajor, uint32(minor))
	}
	w.config = func(c *Config) {
		c.Devices = &devices.Pool{Declared: map[string][]string{"serial": {dev + "/tty*"}}}
		c.HostPaths = append(c.HostPaths, "/sys")
	}
	w.open()
	w.importImage()
	return w, dev
}

// TestDevicePathsAndRules replugs a device under another name while the node is stopped.
func TestDevicePathsAndRules(t *testing.T) {
	const path, dialout = "/dev/full", 20 // a privileged task has the machine's device there
	w, dev := newDevHarness(t)
	w.succeeds(os.Chown(dev+"/tty0", 0, dialout))
	plain := task("plain", "sleep")
	plain.Template.Devices = []v1.DeviceRequest{{Class: "serial", Path: path, Shared: true}}
	plain.Template.DeviceCgroupRules = []string{"c 60:2 r", "c 61:* rw"}
	plain.Template.Mounts = []v1.Mount{{HostPath: dev, Path: "/machine"}}
	privileged := plain
	privileged.Name, privileged.Template.Privileged = "privileged", true
	check := func(minor uint32) {
		w.set(plain, privileged)
		for _, name := range []string{"plain", "privileged"} {
			root := fmt.Sprintf("/proc/%d/root", w.awaitPhase(name, host.Running).PID)
			for _, at := range []string{path, dev + "/tty0"} {
				w.until(name+" has the device at "+at, func() bool {
					var s unix.Stat_t
					return unix.Stat(root+at, &s) == nil && s.Rdev == unix.Mkdev(localMajor, minor) && s.Gid == dialout
				})
			}
		}
		w.expectText("plain", path, deviceAllowed)
		w.expectText("plain", "/machine/sensor", deviceAllowed)
		w.expectText("plain", "/machine/console", deviceDenied)
	}
	check(0)
	w.expectText("plain", "/proc/1/environ", "WARREN_DEVICE_SERIAL="+path+"\x00")

	w.close()
	w.succeeds(os.Rename(dev+"/tty0", dev+"/other"))
	w.mknod(dev+"/tty1", localMajor, 7)
	w.mknod(dev+"/late", localMajor+1, 7)
	w.succeeds(os.Chown(dev+"/tty1", 0, dialout))
	w.open()
	check(7)
	w.expectText("plain", "/machine/other", deviceDenied)
	w.expectText("plain", "/machine/late", deviceAllowed)
}

// TestMachinesDev uses all that usually needs files in /dev, which must stay as it is.
func TestMachinesDev(t *testing.T) {
	w, dev := newDevHarness(t)
	list := func() string {
		out, err := exec.Command("find", dev, "-xdev", "-printf", "%p %i %M %U %G %C@\n").Output()
		w.succeeds(err)
		return fmt.Sprint(string(out), mountsBelow(t, dev))
	}
	before := list()
	withDev := func(name string, readOnly bool) host.Task {
		a := task(name, "sleep")
		a.Template.Mounts = []v1.Mount{{HostPath: dev, Path: "/dev", ReadOnly: readOnly}}
		a.Template.TTY, a.Template.Init, a.Template.ReadOnlyRootFilesystem = true, true, readOnly
		a.Template.Env = v1.Env{{Name: "PASSWORD", Secret: "db", Key: "password"}}
		a.Sources = []host.Source{delivered("Secret", "db", 1, "password", "canary")}
		return a
	}
	plain, privileged, inner := withDev("plain", false), withDev("privileged", false), withDev("inner", false)
	plain.Template.User, privileged.Template.Privileged = "web", true
	plain.Template.Devices = []v1.DeviceRequest{{Class: "serial", Path: "/dev/meter"}}
	inner.Template.Mounts = append(inner.Template.Mounts, v1.Mount{HostPath: dev + "/null", Path: "/dev/new"})
	w.set(plain, privileged, inner, withDev("read-only", true))

	for _, name := range []string{"plain", "privileged", "read-only"} {
		w.awaitPhase(name, host.Running)
		var out bytes.Buffer
		command := host.Command{Args: []string{"/prog", "see", "/proc/self/environ"}, TTY: true, Stdout: &out}
		if _, err := w.host.Exec(t.Context(), name, command); err != nil || !strings.Contains(out.String(), "canary") {
			t.Errorf("exec in %s: %s, %v", name, &out, err)
		}
		code, _, err := w.host.exec.NewProber(t.Context(), name).Run(t.Context(), []string{"/prog", "exit", "3"})
		if code != 3 {
			t.Errorf("probe of %s: %d, %v", name, code, err)
		}
	}
	w.expectText("plain", "/dev/tty0", deviceAllowed)
	w.expectText("plain", "/dev/sensor", deviceDenied)
	w.expectText("privileged", "/dev/sensor", deviceAllowed)
	w.until("a warning", func() bool {
		return strings.Contains(w.awaitPhase("plain", host.Running).Warning.Message, "is not at /dev/meter")
	})
	if s := w.awaitPhase("inner", host.Failed); !strings.Contains(s.Message, "cannot mount /dev/new") {
		t.Error(s.Message)
	}
	expectUnchanged := func() {
		if after := list(); after != before {
			t.Errorf("/dev was\n%s\nand is\n%s", before, after)
		}
	}
	expectUnchanged()

	w.succeeds(os.Remove(dev + "/tty0"))
	w.mknod(dev+"/tty1", localMajor, 7)
	before = list()
	w.until("access to the device", func() bool { return strings.Contains(w.read("plain", "/dev/tty1"), deviceAllowed) })
	w.set()
	w.awaitNone()
	expectUnchanged()
}

func TestMountsAtSystemPaths(t *testing.T) {
	w, _ := newDevHarness(t)
	files := []string{"/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/sys/firmware/model"}
	parts, whole := task("parts", "sleep"), task("whole", "sleep")
	for _, at := range files {
		parts.Template.Mounts = append(parts.Template.Mounts, v1.Mount{HostPath: w.shared() + "/one", Path: at})
	}
	cgroup := v1.Mount{HostPath: "/sys/fs/cgroup", Path: "/sys/fs/cgroup", ReadOnly: true}
	parts.Template.Mounts = append(parts.Template.Mounts, cgroup)
	whole.Template.Mounts = []v1.Mount{{HostPath: "/sys", Path: "/sys", ReadOnly: true}}
	w.set(parts, whole)
	for name, firmware := range map[string][]string{"parts": {"model"}, "whole": nil} {
		inside, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", w.awaitPhase(name, host.Running).PID, cgroup.Path))
		if outside, _ := os.Stat(cgroup.HostPath); err != nil || !os.SameFile(inside, outside) {
			t.Errorf("%s lacks the machine's cgroups: %v", name, err)
		}
		if got := w.see(name, "/sys/firmware")["/sys/firmware"].Entries; !slices.Equal(got, firmware) {
			t.Errorf("%s sees %q in a masked directory", name, got)
		}
	}
	for at, f := range w.see("parts", files...) {
		if f.Text != "1" {
			t.Errorf("%s has %q", at, f.Text)
		}
	}
}

func TestProcessors(t *testing.T) {
	w := newHarness(t)
	pinned, sidecar, far := task("pinned", "sleep"), task("pinned_side"), task("far", "sleep")
	pinned.Template.Resources = v1.Resources{CPUSet: "0", CPUShares: 512}
	sidecar.Within = pinned.Name
	sidecar.Template = pinned.Template.ContainerTemplate(&v1.Container{Args: []string{"sleep"}})
	far.Template.Resources.CPUSet = "0,8000"
	w.set(pinned, sidecar, far)
	for _, name := range []string{pinned.Name, sidecar.Name} {
		w.awaitPhase(name, host.Running)
		w.expectText(name, "/proc/self/status", "Cpus_allowed_list:\t0\n")
		w.checkCgroup(name, map[string][2]string{"cpu/cpu.shares": {"512"}}, map[string]string{"cpu.weight": "500"})
	}
	if s := w.awaitPhase("far", host.Rejected); !strings.Contains(s.Message, "has only these processors: 0") {
		t.Error(s.Message)
	}
}

func TestMachinesHostname(t *testing.T) {
	w := newHarness(t)
	machine, err := os.Hostname()
	w.succeeds(err)
	a := task("a", "sleep")
	a.Template.HostNetwork, a.Template.Hostname = true, "{{.Node.Hostname}}"
	w.set(a)
	w.awaitPhase("a", host.Running)
	w.expectText("a", "/proc/1/environ", "HOSTNAME="+machine+"\x00")
	for _, file := range []string{"/proc/sys/kernel/hostname", "/etc/hostname", "/etc/hosts"} {
		w.expectText("a", file, machine)
	}
}
