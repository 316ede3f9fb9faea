package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/osfile"
)

// TestResetOfOthersFolders: a mistyped folder is refused before anything in it is touched.
func TestResetOfOthersFolders(t *testing.T) {
	node, other, empty := t.TempDir(), t.TempDir(), t.TempDir()
	for _, f := range []string{filepath.Join(node, membership.IdentityFile), filepath.Join(other, "precious")} {
		if err := os.WriteFile(f, []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ data, run string }{
		{other, empty}, {empty, empty}, {node, other}, {filepath.Join(node, "missing"), empty},
	} {
		if err := Reset(t.Context(), c.data, c.run, ""); err == nil {
			t.Errorf("reset of data %s and run %s was not refused", c.data, c.run)
		}
	}
	if left, err := os.ReadDir(other); err != nil || len(left) != 1 {
		t.Errorf("the other folder was touched: %v %v", left, err)
	}
	if err := checkNode(node, filepath.Join(empty, "after-a-reboot")); err != nil {
		t.Errorf("a node without a run directory: %v", err)
	}
}

// A disk of its own for volumes cannot be removed, and is no reason to leave the rest.
func TestResetEmptiesMountPoints(t *testing.T) {
	data := t.TempDir()
	disk := filepath.Join(data, "volumes")
	for _, dir := range []string{disk, filepath.Join(data, "etcd", "member")} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // it ends with its mounts: nobody else sees them
		if err := errors.Join(unix.Unshare(unix.CLONE_NEWNS), unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")); err != nil {
			done <- fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
			return
		}
		err := errors.Join(unix.Mount("tmpfs", disk, "tmpfs", 0, ""), os.MkdirAll(filepath.Join(disk, "db-7", "data"), 0o700), os.Mkdir(filepath.Join(disk, "lost+found"), 0o700))
		if err == nil {
			err = removeContents(data, membership.IdentityFile, volumes.RemoveAll)
		}
		if left, _ := os.ReadDir(disk); len(left) > 0 {
			err = errors.Join(err, fmt.Errorf("left on the disk: %v", left))
		}
		done <- err
	}()
	if err := <-done; errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(data); err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestWipeEmptiesLinkedVolumes(t *testing.T) {
	for _, data := range []string{"lib/warren", "ssd/warren"} {
		top := t.TempDir()
		data, disk := filepath.Join(top, data), filepath.Join(top, "ssd")
		rows, order := filepath.Join(disk, "db-7"), filepath.Join(data, "order")
		err := errors.Join(os.MkdirAll(data, 0o700), os.MkdirAll(rows+"/data", 0o700), os.WriteFile(order, nil, 0o600),
			os.Symlink(disk, filepath.Join(data, volumes.Folder)))
		if err := errors.Join(err, LeftTasks{DataDir: data, RunDir: t.TempDir()}.Wipe(t.Context(), "order")); err != nil {
			t.Fatal(err)
		}
		if osfile.Exists(rows) || !osfile.Exists(order) || !osfile.Exists(filepath.Join(data, volumes.Folder)) {
			t.Errorf("%s: want the volume gone, and the order and the link kept", data)
		}
	}
}
