//go:build e2e

package containers

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The run directory is noexec here, as on Debian.
func TestTasksSeeNoFileOfOursOnXFS(t *testing.T) {
	w, dir := emptyHarness(t), t.TempDir()
	disk := filepath.Join(dir, "disk")
	for _, c := range [][]string{
		{"mkdir", "-p", w.data, w.run}, {"truncate", "-s", "4G", disk}, {"mkfs.xfs", "-q", disk},
		{"mount", "-o", "loop", disk, w.data}, {"mount", "-t", "tmpfs", "-o", "noexec", "tmpfs", w.run},
	} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", c, err, out)
		}
	}
	t.Cleanup(func() {
		w.close()
		_, _ = unix.Unmount(w.data, unix.MNT_DETACH), unix.Unmount(w.run, unix.MNT_DETACH)
	})
	w.open()
	// A file takes the place of the copy's directory.
	blocked := filepath.Dir(w.host.programs.Runc)
	w.close()
	if err := errors.Join(os.RemoveAll(blocked), os.WriteFile(blocked, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	w.open()
	if w.host.RuncCopyError() == nil {
		t.Error("a failed copy of runc is not reported")
	}
	w.close()
	_ = os.Remove(blocked)
	w.open()
	if err := w.host.RuncCopyError(); err != nil {
		t.Error(err)
	}
	w.importImage()
	a := task("a", "sleep")
	a.Template.Init, a.Template.User = true, "web"
	a.Template.Mounts = []v1.Mount{{HostPath: "/etc/localtime", Path: "/zone", ReadOnly: true}}
	w.set(a)
	process := "/proc/" + itoa(w.awaitPhase("a", host.Running).PID)
	w.close()
	w.open()

	files := []string{process + "/exe", w.host.programs.Runc}
	if _, err := os.Stat("/etc/localtime"); err == nil {
		files = append(files, process+"/root/zone")
	}
	for _, file := range files {
		var on unix.Statfs_t
		if err := unix.Statfs(file, &on); err != nil || on.Type != unix.TMPFS_MAGIC {
			t.Errorf("%s is on a file system of type %#x, want tmpfs: %v", file, on.Type, err)
		}
	}
	copies := w.host.paths.BinCopies
	if err := w.host.Reset(t.Context()); err != nil {
		t.Error(err)
	}
	w.host = nil
	if _, err := os.Stat(copies); err == nil {
		t.Error("a reset leaves the copy of runc")
	}
}
