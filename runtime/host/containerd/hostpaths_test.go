package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"warren.io/warren/runtime/host"
)

// TestCreateHostPath creates directories below an allowed path, but not through a link out of it, nor where a disk is missing.
func TestCreateHostPath(t *testing.T) {
	top, data := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(top, name) }
	err := errors.Join(os.MkdirAll(in("srv/disk"), 0o755), os.Mkdir(in("other"), 0o755), os.Symlink("../other", in("srv/far")),
		os.Symlink("../other/new", in("srv/dangling")), os.Symlink("disk", in("srv/near")),
		os.WriteFile(filepath.Join(data, "host-path-disks"), []byte(in("srv/disk")+"\n"+in("run/disk")), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	e := &env{cfg: Config{NodeName: "n1", DataDir: data, HostPaths: []string{in("srv"), in("gone"), in("run/x")}}}
	defer func(dirs []string) { temporaryDirs = dirs }(temporaryDirs)
	defer func(dirs []string) { mediaDirs = dirs }(mediaDirs)
	temporaryDirs, mediaDirs = []string{in("run")}, []string{in("run/media")}
	e.cfg.HostPaths = append(e.cfg.HostPaths, in("run/y"), in("run/media/stick"), in("run/disk/db"), in("run/socket"))
	os.Mkdir(in("run"), 0o755)
	os.WriteFile(in("run/socket"), nil, 0o600)
	e.rememberDisk(in("run/socket"))
	os.Remove(in("run/socket"))
	for name, want := range map[string]string{
		"srv/a/b": "", "srv/far/new": "points outside", "srv/dangling/x": "points outside", "other/new": "does not allow",
		"run/x": "", "run/y/z": "", "run/media/stick": "mount its disk", "run/disk/db": "is not mounted",
		"run/socket": "was a file or a socket",
		"gone":       "does not exist", "gone/a": "does not exist", "srv/disk/db": "is not mounted", "srv/near/db": "is not mounted",
	} {
		f, err := e.openOrCreateHostPath(in(name))
		if err == nil {
			f.Close()
		}
		if _, missing := os.Stat(in(name)); (want == "") != (missing == nil) || (want == "") != (err == nil) ||
			err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q; afterwards: %v", name, err, want, missing)
		}
	}
}

func TestDiskOfFstab(t *testing.T) {
	dir := t.TempDir()
	d := hostDisks{fstab: dir + "/fstab", known: dir + "/known"}
	text := "#/dev/sdc " + dir + " ext4\n/dev/sda / ext4\n/dev/sdd none swap\nproc /proc proc\nUUID=1 " + dir + `/my\040disk ext4 nofail` + "\n"
	if err := errors.Join(os.WriteFile(d.fstab, []byte(text), 0o600), d.remember("/proc/sys")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{dir + "/my disk/db": dir + "/my disk", dir + "/my disk2": "", "/proc/x": ""} {
		if got, err := d.unmounted(name); got != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
	if known, _ := os.ReadFile(d.known); !strings.HasPrefix(strings.TrimSpace(string(known)), "/proc") {
		t.Errorf("remembered: %q", known)
	}
}

// A task that runs since release 0.2 is allowed to create its host paths by the next apply, which does not restart it.
func TestDiskOfRunningTask(t *testing.T) {
	data := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := &env{cfg: Config{DataDir: data, HostPaths: []string{"/proc"}}}
		h := &Host{env: e, table: &table{workers: map[string]*worker{}, desiredChanged: make(chan struct{})}}
		w := h.newWorker("db-1-1")
		w.setDesired(&host.Task{Name: "db-1-1"})
		w.setDesired(&host.Task{Name: "db-1-1", CreateHostPaths: []string{"/proc/sys", "/dev/shm"}})
		synctest.Wait()
		known, err := os.ReadFile(e.hostDisks().known)
		if !strings.Contains(string(known), "/proc") || strings.Contains(string(known), "/dev") {
			t.Errorf("remembered: %q, %v", known, err)
		}
	})
}
