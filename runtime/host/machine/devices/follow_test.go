package devices

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/hack/machine"
)

// The minor numbers of harmless devices.
const null, zero, full = 3, 5, 7

// bench is a pool with the class serial, in a directory of its own.
type bench struct {
	*testing.T
	*Pool
	dir string
}

func newBench(t *testing.T, pattern string) bench {
	t.Helper()
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	dir := t.TempDir()
	declared := map[string][]string{"serial": {filepath.Join(dir, pattern)}}
	return bench{t, &Pool{SpecDirs: []string{dir}, Declared: declared, sysfs: t.TempDir()}, dir}
}

func (b bench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b bench) plug(name string, minor uint32, links ...string) {
	b.Helper()
	path := filepath.Join(b.dir, name)
	b.must(os.MkdirAll(filepath.Dir(path), 0o755))
	create := func() { b.must(unix.Mknod(path, unix.S_IFCHR|0o600, int(unix.Mkdev(1, minor)))) }
	create()
	for first := pluggedAt(path); pluggedAt(path).Equal(first); create() { // the clock of files is coarse
		b.unplug(name)
	}
	for _, link := range links {
		b.must(os.Symlink(name, filepath.Join(b.dir, link)))
	}
}

func (b bench) unplug(names ...string) {
	b.Helper()
	for _, name := range names {
		b.must(os.Remove(filepath.Join(b.dir, name)))
	}
}

func (b bench) start(name string, requests ...v1.DeviceRequest) *Container {
	b.Helper()
	given, err := b.Allocate(name, requests)
	b.must(err)
	s := &specs.Spec{Process: &specs.Process{}, Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
	b.must(b.Inject(b.Context(), s, given))
	return &Container{Name: name, Requests: requests, Spec: s}
}

// expect checks the nodes, as PATH:MINOR, and the problems of a container.
func (b bench) expect(c *Container, want string) {
	b.Helper()
	now := b.Follow(b.Context(), *c)
	c.Sources, c.Seen = now.Sources, now.Seen
	if len(now.Rules) != len(now.Nodes) {
		b.Fatalf("%s has %d rules for %d nodes", c.Name, len(now.Rules), len(now.Nodes))
	}
	all := now.Problems
	for i, n := range now.Nodes {
		all = append(all, fmt.Sprintf("%s:%d", n.Path, n.Minor))
		if !isRuleFor(now.Rules[i], n) {
			b.Errorf("%s may not open %s", c.Name, n.Path)
		}
	}
	if got := strings.ReplaceAll(strings.Join(all, " "), b.dir+"/", ""); got != want {
		b.Errorf("%s has %q, want %q", c.Name, got, want)
	}
}

var anySerial, sharedSerial = v1.DeviceRequest{Class: "serial"}, v1.DeviceRequest{Class: "serial", Shared: true}

func TestFollowAnotherName(t *testing.T) {
	b := newBench(t, "tty*")
	b.plug("tty0", null)
	one, two := b.start("one", sharedSerial), b.start("two", sharedSerial)
	b.unplug("tty0")
	b.expect(one, "device tty0 (serial) is unplugged")
	b.plug("tty1", zero)
	b.expect(one, "tty0:5")
	b.expect(two, "tty0:5")
	b.plug("tty0", null)
	b.expect(one, "tty0:3")
	b.expect(two, "tty0:3")
	b.expect(b.start("three", anySerial), "tty1:5")
}

func TestFollowLeavesLaterDevices(t *testing.T) {
	b := newBench(t, "tty*")
	b.plug("tty0", null)
	c := b.start("scale", sharedSerial)
	b.plug("tty1", zero)
	b.expect(c, "tty0:3")
	b.unplug("tty0")
	b.expect(c, "device tty0 (serial) is unplugged")
	b.expect(b.start("printer", sharedSerial), "tty1:5")
	b.expect(c, "device tty0 (serial) is unplugged")
	b.plug("tty2", full)
	b.expect(c, "tty0:7")
}

func TestFollowKeepsTheSameUSBDevice(t *testing.T) {
	b := newBench(t, "tty*")
	plug := func(name string, minor uint32, vendor string) {
		usb, link := t.TempDir(), fmt.Sprintf("%s/dev/char/1:%d", b.sysfs, minor)
		b.must(errors.Join(os.Mkdir(usb+"/tty", 0o700), os.WriteFile(usb+"/idVendor", []byte(vendor), 0o600),
			os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(usb+"/tty", link)))
		b.plug(name, minor)
	}
	plug("tty0", null, "scale")
	c := b.start("one", anySerial)
	b.expect(c, "tty0:3")
	b.unplug("tty0")
	plug("tty1", zero, "scale")
	b.expect(c, "tty0:5")
	plug("tty0", full, "printer")
	b.expect(c, "tty0:5")
	b.unplug("tty1")
	b.expect(c, "device tty0 (serial) is unplugged")
}

func TestFollowLeavesOtherDevices(t *testing.T) {
	b := newBench(t, "tty*")
	b.plug("tty0", null)
	b.plug("tty1", zero)
	c := b.start("one", anySerial)
	c.Started = pluggedAt(filepath.Join(b.dir, "tty1"))
	b.unplug("tty0")
	b.expect(c, "device tty0 (serial) is unplugged")
	b.plug("tty0", full)
	b.expect(b.start("two", anySerial), "tty1:5")
	b.expect(c, "tty0:7")
}

func TestFollowSwappedLinks(t *testing.T) {
	b := newBench(t, "id-*")
	b.plug("tty0", null, "id-a")
	b.plug("tty1", zero, "id-b")
	one, two := b.start("one", anySerial), b.start("two", anySerial)
	b.unplug("tty0", "tty1", "id-a", "id-b")
	b.plug("tty0", null, "id-b")
	b.expect(one, "device id-a (serial) is unplugged")
	b.plug("tty1", zero, "id-a")
	b.expect(one, "device id-a (serial) is back, but task two has it")
	b.expect(two, "id-b:3")
	b.expect(one, "id-a:5")
}

func TestFollowDirectoryAndCDI(t *testing.T) {
	b := newBench(t, "bus")
	b.plug("bus/1/4", null)
	b.plug("card", zero)
	b.must(os.WriteFile(filepath.Join(b.dir, "gpu.json"), fmt.Appendf(nil, `{"cdiVersion": "0.6.0", "kind": "x.org/gpu",
		"devices": [{"name": "0", "containerEdits": {"deviceNodes": [{"path": "%s/card"}]}}]}`, b.dir), 0o600))
	c := b.start("one", anySerial, v1.DeviceRequest{Class: "x.org/gpu=0"})
	b.unplug("bus/1/4", "card")
	b.plug("bus/2/5", full)
	b.expect(c, "device card (x.org/gpu=0) is unplugged bus/2/5:7")
	b.plug("card", null)
	b.expect(c, "card:3 bus/2/5:7")
}

func TestShare(t *testing.T) {
	b := newBench(t, "tty*")
	b.plug("tty0", null)
	b.plug("tty1", zero)
	b.start("first", anySerial)
	b.expect(b.start("one", sharedSerial), "tty1:5")
	held := b.Held("one")
	b.Pool = &Pool{SpecDirs: b.SpecDirs, Declared: b.Declared}
	b.Hold("one", []string{filepath.Join(b.dir, "tty1")}, held...)
	b.expect(b.start("two", sharedSerial), "tty1:5")
	b.expect(b.start("own", anySerial), "tty0:3")
	b.Release("one")
	if given, err := b.Allocate("late", []v1.DeviceRequest{anySerial}); err == nil {
		t.Errorf("an exclusive request gets %v, which is in use", given)
	}
}

// A running Compose task begins to share its device without a restart.
func TestShareAfterUpgrade(t *testing.T) {
	b := newBench(t, "tty*")
	b.plug("tty0", null)
	c := b.start("old", anySerial)
	c.Requests = []v1.DeviceRequest{sharedSerial}
	b.expect(c, "tty0:3")
	b.expect(b.start("new", sharedSerial), "tty0:3")
}

func TestUpdateNodesStaysInTheContainer(t *testing.T) {
	b, outside := newBench(t, "none"), t.TempDir()
	b.must(os.Symlink(outside, filepath.Join(b.dir, "link")))
	b.plug("bound/tty0", null)
	root, err := os.Open(b.dir)
	b.must(err)
	defer func() { b.must(root.Close()) }()
	s := &specs.Spec{Mounts: []specs.Mount{{Destination: "/bound", Type: "bind"}}}
	old := []specs.LinuxDevice{{Path: "/bound/tty0"}}
	err = updateNodes(int(root.Fd()), s, old, []specs.LinuxDevice{{Path: "/link/tty0", Type: "c", Major: 1, Minor: null}})
	if made, _ := os.ReadDir(outside); err == nil || len(made) > 0 {
		t.Errorf("behind a link: made %v, error %v; want only an error", made, err)
	}
	if !isDevice(filepath.Join(b.dir, "bound/tty0")) {
		t.Error("a device node of the machine was removed")
	}
}

// Every container may open the harmless devices, so only a cgroup without runc's rules shows that access changes.
func TestSetAccess(t *testing.T) {
	b := newBench(t, "none")
	b.plug("null", null)
	b.plug("zero", zero)
	for _, top := range []string{"/sys/fs/cgroup/devices", "/sys/fs/cgroup/unified", "/sys/fs/cgroup"} {
		if _, err := os.Stat(filepath.Join(top, "cgroup.procs")); err != nil {
			continue
		}
		group, err := os.MkdirTemp(top, "warren-test-")
		b.must(err)
		t.Cleanup(func() { b.must(os.Remove(group)) })
		expect := func(name string, want bool) {
			t.Helper()
			script := `echo $$ >"$0/cgroup.procs" && true <"$1"`
			err := exec.CommandContext(t.Context(), "sh", "-c", script, group, filepath.Join(b.dir, name)).Run()
			if (err == nil) != want {
				t.Errorf("%s: open %s: %v, want allowed = %t", top, name, err, want)
			}
		}
		for _, minor := range []int64{null, zero} {
			rule := &config.Rule{Type: config.CharDevice, Major: 1, Minor: minor, Permissions: "rwm", Allow: true}
			b.must(setRules([]string{group}, []*config.Rule{rule}))
			expect("null", minor == null)
			expect("zero", minor == zero)
		}
		unreachable := Target{Cgroups: []string{group}, OpenRoot: func() (int, error) { return -1, unix.ESRCH }}
		err = unreachable.Update(nil, Plugged{Rules: []specs.LinuxDeviceCgroup{{Access: "rwm"}}})
		if !errors.Is(err, unix.ESRCH) {
			t.Errorf("error = %v, want that of OpenRoot", err)
		}
		expect("null", true)
	}
}

// withMounts returns the directory as seen from a mount namespace of its own, in which a script has run.
func (b bench) withMounts(script string) string {
	b.Helper()
	cmd := exec.CommandContext(b.Context(), "unshare", "--mount", "sh", "-ec", script+"; echo; exec sleep 600")
	cmd.Dir = b.dir
	out, err := cmd.StdoutPipe()
	b.must(err)
	b.must(cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() })
	_, err = out.Read(make([]byte, 1))
	b.must(err)
	return fmt.Sprintf("/proc/%d/cwd", cmd.Process.Pid)
}

func TestUpdateOnlyOwnDev(t *testing.T) {
	for name, c := range map[string]struct {
		mounts, root string
		want         error
	}{
		"own":              {"mount -t tmpfs tmpfs dev", ".", nil},
		"chroot":           {"mount -t tmpfs tmpfs volume/dev", "volume", errOtherRoot},
		"volume":           {"mount --bind volume dev", ".", errOtherDev},
		"volume in memory": {"mount --bind memory dev", ".", errOtherDev},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, "none")
			for _, dir := range []string{"dev", "volume/dev", "memory"} {
				b.must(os.MkdirAll(filepath.Join(b.dir, dir), 0o755))
			}
			b.must(unix.Mount("tmpfs", b.dir+"/memory", "tmpfs", 0, "size=1m"))
			t.Cleanup(func() { b.must(unix.Unmount(b.dir+"/memory", unix.MNT_DETACH)) })
			root := filepath.Join(b.withMounts(c.mounts), c.root)
			b.must(unix.Mknod(root+"/dev/old", unix.S_IFCHR, int(unix.Mkdev(1, null))))
			open := func() (int, error) { return unix.Open(root, unix.O_PATH|unix.O_CLOEXEC, 0) }
			target := Target{Spec: &specs.Spec{}, Rootfs: b.dir, OpenRoot: open}
			node := specs.LinuxDevice{Path: "/dev/bus/1", Type: "c", Major: 1, Minor: zero}
			node.FileMode = new(os.FileMode(0o660))
			now := Plugged{Nodes: []specs.LinuxDevice{node}, Rules: []specs.LinuxDeviceCgroup{{Allow: true}}}
			if err := target.Update([]specs.LinuxDevice{{Path: "/dev/old"}}, now); !errors.Is(err, c.want) {
				t.Fatalf("error = %v, want %v", err, c.want)
			}
			var s unix.Stat_t
			made, removed := unix.Stat(root+node.Path, &s) == nil, !isDevice(root+"/dev/old")
			if want := c.want == nil; made != want || removed != want {
				t.Errorf("made = %t, removed = %t, want both %t", made, removed, want)
			}
			if made && (s.Rdev != unix.Mkdev(1, zero) || s.Mode != unix.S_IFCHR|0o660) {
				t.Errorf("node = %+v, want 1:%d with mode 660", s, zero)
			}
		})
	}
}
