package mounts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/runtime/host/images/ociarchive"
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
	p := &HostPaths{NodeName: "n1", DataDir: data, Fixed: []string{in("srv"), in("gone"), in("run/x")}}
	defer func(dirs []string) { temporaryDirs = dirs }(temporaryDirs)
	defer func(dirs []string) { mediaDirs = dirs }(mediaDirs)
	temporaryDirs, mediaDirs = []string{in("run")}, []string{in("run/media")}
	p.Fixed = append(p.Fixed, in("run/y"), in("run/media/stick"), in("run/disk/db"), in("run/socket"))
	os.Mkdir(in("run"), 0o755)
	os.WriteFile(in("run/socket"), nil, 0o600)
	p.rememberDisk(in("run/socket"))
	os.Remove(in("run/socket"))
	for name, want := range map[string]string{
		"srv/a/b": "", "srv/far/new": "points outside", "srv/dangling/x": "points outside", "other/new": "does not allow",
		"run/x": "", "run/y/z": "", "run/media/stick": "mount its disk", "run/disk/db": "is not mounted",
		"run/socket": "was a file or a socket",
		"gone":       "does not exist", "gone/a": "does not exist", "srv/disk/db": "is not mounted", "srv/near/db": "is not mounted",
	} {
		f, err := p.OpenOrCreate(in(name))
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

// TestHostPaths opens what is allowed, and nothing by a link that leads out of it.
func TestHostPaths(t *testing.T) {
	top := t.TempDir()
	allowed := filepath.Join(top, "allowed")
	for _, dir := range []string{"allowed/in", "other"} {
		if err := os.MkdirAll(filepath.Join(top, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(allowed, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, to := range map[string]string{"near": "in", "far": "../other", "absolute": top + "/other"} {
		if err := os.Symlink(to, filepath.Join(allowed, name)); err != nil {
			t.Fatal(err)
		}
	}
	p := &HostPaths{NodeName: "n1", Fixed: []string{allowed}}
	for name, want := range map[string]string{
		"allowed": "allowed", "allowed/file": "allowed/file", "allowed/in/": "allowed/in", "allowed/near": "allowed/in", "allowed/in/../near": "allowed/in",
		"allowed/none": "does not exist on node n1", "allowed/far": "a link in hostPath", "allowed/absolute": "a link in hostPath",
		"other": "does not allow hostPath " + top + "/other", "allowed/../other": "--allow-host-path " + top + "/other", "allowed-too": "does not allow",
	} {
		f, err := p.Open(top + "/" + name)
		got := ""
		if err == nil {
			got, err = os.Readlink(fmt.Sprintf("/proc/self/fd/%d", f.Fd()))
			_ = f.Close()
		}
		switch opens := strings.HasPrefix(want, "allowed"); {
		case opens != (err == nil), err != nil && !strings.Contains(err.Error(), want), opens && got != top+"/"+want:
			t.Errorf("%s: %q %v, want %s", name, got, err, want)
		case err != nil && errors.Is(err, ociarchive.ErrInvalid) == strings.HasPrefix(want, "does not exist"): // which may come yet
			t.Errorf("%s: %v", name, err)
		}
	}
	p.Fixed = []string{"/"}
	f, err := p.Open(allowed + "/absolute")
	if err != nil {
		t.Fatalf("all is allowed: %v", err)
	}
	_ = f.Close()
}
