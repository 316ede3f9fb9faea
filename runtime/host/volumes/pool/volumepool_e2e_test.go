//go:build e2e

package pool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/store/durable"
)

// TestMain runs the tests in a mount namespace of their own, so that a kill leaves nothing mounted.
func TestMain(m *testing.M) {
	const isolated = "WARREN_TEST_ISOLATED"
	if os.Getenv(isolated) != "" || os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	child := exec.Command("/proc/self/exe", os.Args[1:]...)
	child.Env = append(os.Environ(), isolated+"=1")
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if err := child.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// machine has a data directory with one volume, on a sparse ext4 of its own.
type machine struct {
	Pool
	t    *testing.T
	disk string
}

func newMachine(t *testing.T) *machine {
	if os.Geteuid() != 0 {
		t.Skip("this needs root")
	}
	m := &machine{Pool: At(t.TempDir()), t: t, disk: filepath.Join(t.TempDir(), "disk")}
	m.run("mkfs.ext4", "-q", "-N", "4096", "-E", "lazy_journal_init=1", m.disk, "12G")
	m.run("mount", "-o", "loop", m.disk, m.dataDir)
	t.Cleanup(func() { succeed(t, errors.Join(m.Unmount(), unix.Unmount(m.dataDir, unix.MNT_DETACH))) })
	succeed(t, os.MkdirAll(m.data(), 0o700))
	m.write("rows")
	succeed(t, mirror.Sync(m.dataDir))
	return m
}

func (m *machine) data() string { return filepath.Join(m.volumes(), "db-1", "data") }

func (m *machine) measure() (size, allocated meta.Bytes) {
	var image unix.Stat_t
	succeed(m.t, unix.Stat(m.Image(), &image))
	return meta.Bytes(image.Size), meta.Bytes(image.Blocks) * 512
}

func (m *machine) prepare(size meta.Bytes) error {
	return m.Prepare(m.t.Context(), size, logr.Discard())
}

func (m *machine) run(program string, args ...string) string {
	m.t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func (m *machine) write(text string) {
	m.t.Helper()
	succeed(m.t, durable.WriteBlocking(filepath.Join(m.data(), "file"), []byte(text)))
}

func (m *machine) expect(want string) {
	m.t.Helper()
	if got, err := os.ReadFile(filepath.Join(m.data(), "file")); string(got) != want {
		m.t.Fatalf("the volume has %q (%v), want %q", got, err, want)
	}
}

// cutPower drops all that the outer file system has not committed, and mounts it again.
func (m *machine) cutPower() {
	m.t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	root, err := os.Open(m.dataDir)
	succeed(m.t, err)
	succeed(m.t, errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush), root.Close()))
	succeed(m.t, unix.Unmount(m.dataDir, unix.MNT_DETACH))
	for deadline := time.Now().Add(time.Minute); m.run("losetup", "-j", m.disk) != ""; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			m.t.Fatal("the disk is still in use")
		}
	}
	m.run("mount", "-o", "loop", m.disk, m.dataDir)
}

// TestInterruptedMigration stops after each step in both directions. What is written next must survive a repetition.
func TestInterruptedMigration(t *testing.T) {
	m := newMachine(t)
	for _, crash := range []func(){func() {}, m.cutPower} {
		for _, way := range []struct {
			from, to meta.Bytes
			steps    []step
		}{{Off, MinSize, m.stepsIn(t.Context(), MinSize)}, {MinSize, Off, m.stepsOut(t.Context())}} {
			for last := range way.steps {
				t.Logf("to size %d, up to step %d", way.to, last)
				succeed(t, m.prepare(way.from))
				m.write("before")
				for _, do := range way.steps[:last+1] {
					succeed(t, do())
				}
				crash()
				succeed(t, m.Mount(t.Context()))
				m.expect("before")
				m.write("after")
				succeed(t, m.prepare(way.to))
				crash()
				succeed(t, m.prepare(0))
				m.expect("after")
				_, err := os.Lstat(m.staged())
				if want := way.to > 0; err == nil || m.Available() != want || (m.Size() > 0) != want {
					t.Fatalf("available: %t, size: %s, staged: %v", m.Available(), m.Size(), err)
				}
			}
		}
	}
}

func TestGrowth(t *testing.T) {
	m := newMachine(t)
	for _, size := range []meta.Bytes{MinSize, 8<<30 + 1<<20} {
		succeed(t, m.prepare(size))
		m.run("fallocate", "--length", fmt.Sprint(int64(size+1<<30)), m.Image()) // as if interrupted
		m.write("synced")
		m.cutPower()
		succeed(t, m.prepare(size))
		m.expect("synced")
		if disk, _ := xfsimage.StatDisk(m.volumes()); meta.Bytes(disk.Blocks)*meta.Bytes(disk.Bsize) < size+900<<20 {
			t.Errorf("the file system has %d blocks in an image of %s", disk.Blocks, m.Size())
		}
		failsWith(t, m.prepare(12<<30), "must stay free")
		succeed(t, m.Unmount())
		m.run("xfs_repair", "-n", "-f", m.Image())
		succeed(t, m.prepare(Off))
	}
}

func TestSpaceStaysReserved(t *testing.T) {
	m := newMachine(t)
	succeed(t, m.prepare(MinSize))
	out, _ := exec.Command("fstrim", m.xfs().MountPoint()).CombinedOutput()
	_, allocated := m.measure()
	t.Logf("%s are allocated after fstrim, which older kernels let through: %s", allocated, out)
	succeed(t, m.Unmount())
	m.run("fallocate", "--punch-hole", "--offset", "400M", "--length", "100M", m.Image())
	succeed(t, m.prepare(0))
	if size, allocated := m.measure(); allocated < size {
		t.Errorf("%s of %s are allocated", allocated, size)
	}
	m.expect("rows")
}

// TestOneDevice loses the mount while a task still uses the pool, as a new mount namespace does.
func TestOneDevice(t *testing.T) {
	m := newMachine(t)
	succeed(t, m.prepare(MinSize))
	task, err := os.Create(filepath.Join(m.data(), "file"))
	succeed(t, err)
	defer task.Close()
	succeed(t, m.Unmount())
	succeed(t, m.prepare(0))
	task.WriteString("not synced")
	m.expect("not synced")
	devices := m.run("losetup", "--raw", "-n", "-O", "AUTOCLEAR,DIO", "-j", m.Image())
	if strings.TrimSpace(devices) != "1 1" {
		t.Errorf("devices = %q, want one with autoclear and direct I/O", devices)
	}
}

func TestUnmountedPool(t *testing.T) {
	m := newMachine(t)
	succeed(t, m.prepare(MinSize))
	succeed(t, m.Unmount())
	if _, err := os.Stat(m.data()); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("stat = %v, want an error that does not say that the volume is absent", err)
	}
	failsWith(t, os.MkdirAll(m.data(), 0o700), "not a directory")

	succeed(t, os.Rename(m.Image(), m.Image()+".away"))
	failsWith(t, m.prepare(MinSize), "cannot be mounted")
	failsWith(t, m.prepare(Off), "cannot be mounted")
	succeed(t, os.Rename(m.Image()+".away", m.Image()))

	succeed(t, errors.Join(os.Remove(m.volumes()), os.MkdirAll(m.data(), 0o700)))
	failsWith(t, m.prepare(MinSize), "is in its place")
	succeed(t, os.RemoveAll(m.volumes()))
	succeed(t, m.prepare(0))
	m.expect("rows")
}

func TestRefusedCreation(t *testing.T) {
	m := newMachine(t)
	failsWith(t, m.prepare(12<<30), "choose a smaller size")

	succeed(t, unix.Mount("none", m.data(), "tmpfs", 0, ""))
	failsWith(t, m.prepare(MinSize), "is a separate disk")
	succeed(t, unix.Unmount(m.data(), 0))

	m.run("fallocate", "--length", "400M", filepath.Join(m.data(), "large"))
	failsWith(t, m.prepare(MinSize), "choose a size above")

	defer func(path string) { xfsimage.LoopControl = path }(xfsimage.LoopControl)
	xfsimage.LoopControl = filepath.Join(m.dataDir, "none")
	failsWith(t, m.prepare(1<<30), "loop devices are not available")

	if _, err := os.Stat(m.dir()); err == nil {
		t.Errorf("%s was left behind", m.dir())
	}
	m.expect("rows")
}

// TestDiskThatCannotReserve lets ext4 pass for ZFS, which few kernels have.
func TestDiskThatCannotReserve(t *testing.T) {
	fresh, old := newMachine(t), newMachine(t)
	succeed(t, errors.Join(old.prepare(MinSize), old.CheckReserved()))
	old.run("fallocate", "--punch-hole", "--offset", "400M", "--length", "100M", old.Image())
	xfsimage.CopyOnWrite[unix.EXT4_SUPER_MAGIC] = "ZFS"
	defer delete(xfsimage.CopyOnWrite, unix.EXT4_SUPER_MAGIC)

	succeed(t, errors.Join(fresh.prepare(MinSize), fresh.CheckReserved()))
	if fresh.Exists() {
		t.Error("a pool was created, want none")
	}
	failsWith(t, errors.New(fresh.Ignored(MinSize)), "ZFS cannot reserve")

	succeed(t, old.prepare(MinSize))
	if size, allocated := old.measure(); allocated >= size {
		t.Error("the image was allocated again, which an idle node would repeat each minute")
	}
	failsWith(t, old.CheckReserved(), "ZFS cannot reserve")
	succeed(t, old.prepare(2*MinSize))
	if got := old.Size(); got != 2*MinSize {
		t.Errorf("size = %s, want %s", got, 2*MinSize)
	}
	succeed(t, errors.Join(old.prepare(Off), old.CheckReserved()))
	old.expect("rows")
}

func TestPoolReplacesTheAutomaticOne(t *testing.T) {
	m := newMachine(t)
	succeed(t, volumes.MoveIntoPool(t.Context(), m.dataDir, "db-1"))
	failsWith(t, m.prepare(12<<30), "choose a smaller size")
	if volumes.PoolOf(m.dataDir).Size() == 0 {
		t.Fatal("a pool that does not fit has removed the automatic one")
	}
	succeed(t, m.prepare(MinSize))
	m.expect("rows")
	if size := volumes.PoolOf(m.dataDir).Size(); size > 0 || !m.Available() {
		t.Errorf("automatic pool = %s, available = %t; want only the configured pool", size, m.Available())
	}
}
