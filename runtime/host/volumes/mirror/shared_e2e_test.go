//go:build e2e

package mirror

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestSharedOnXFS: where files can share their data, a pass copies nothing, and the copy does not change with the source.
func TestSharedOnXFS(t *testing.T) {
	mkfs, err := exec.LookPath("mkfs.xfs")
	if err != nil || os.Getuid() != 0 {
		t.Skip("this needs root, and mkfs.xfs of xfsprogs")
	}
	dir := t.TempDir()
	disk, top := filepath.Join(dir, "disk"), filepath.Join(dir, "top")
	done := make(chan struct{})
	go func() { // on a thread of its own, whose mounts end with it
		defer close(done)
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
			t.Error(err)
			return
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			t.Error(err)
			return
		}
		put(t, disk, "")
		for _, c := range [][]string{{"truncate", "-s", "400M", disk}, {mkfs, "-q", "-m", "reflink=1", disk}, {"mkdir", top}, {"mount", "-o", "loop", disk, top}} {
			if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
				t.Errorf("%v: %v: %s", c, err, out)
				return
			}
		}
		defer func() { _ = unix.Unmount(top, 0) }()
		sharedOn(t, top)
	}()
	<-done
}

func sharedOn(t *testing.T, top string) {
	from, to := filepath.Join(top, "from"), filepath.Join(top, "to")
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Error(err)
		return
	}
	if !CanReflink(from, top) {
		t.Error("XFS is said to share nothing")
	}
	w, m := writer{rand.New(rand.NewPCG(1, 1)), from, true}, &Memory{}
	for i := range 4 {
		for range 150 {
			w.change()
		}
		s, err := Pass(t.Context(), from, to, Options{Memory: m, Last: i == 3, unmapped: true})
		if err != nil {
			t.Error(err)
			return
		}
		if s.Written != 0 || s.Shared == 0 {
			t.Errorf("it copied: %+v", s)
		}
		same(t, from, to)
	}
}
