package images

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/xfsimage"
)

func TestIdlePoolCostsNoImage(t *testing.T) {
	dir := t.TempDir()
	if xfsimage.CheckKernel() != nil || unix.Mount("", dir, "tmpfs", 0, "size=580m") != nil {
		t.Skip("this needs root, XFS and loop devices")
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	pool := volumes.PoolOf(dir)
	if err := errors.Join(os.MkdirAll(pool.Dir, 0o700), pool.Create(xfsimage.MinSize), pool.Mount(t.Context(), false)); err != nil {
		t.Fatal(err)
	}
	defer pool.Unmount()
	if usage, err := readDiskUsage(dir); err != nil || usage.above(50) {
		t.Errorf("usage = %s, %v; want the free space of the pool left out", usage, err)
	}
}
