//go:build e2e

package gauge

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/runtime/host/volumes/xfsimage"
)

func TestPreallocationCountsAsFree(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("this needs root")
	}
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	image := xfsimage.Image{Dir: t.TempDir()}
	check(image.Create(xfsimage.MinSize), image.Mount(t.Context(), false))
	defer func() { check(image.Unmount()) }()
	before, _ := Storage(image.MountPoint())
	file, err := os.Create(filepath.Join(image.MountPoint(), "growing"))
	check(err)
	defer file.Close()
	const written = 140 // MiB, for which XFS sets 256 aside
	for range written {
		_, err := file.Write(make([]byte, 1<<20))
		check(err)
	}
	ReleasePreallocation(image.MountPoint(), time.Minute)
	if after, _ := Storage(image.MountPoint()); (before.Free-after.Free)>>20 > written+16 {
		t.Errorf("%d MiB seem taken, want about %d", (before.Free-after.Free)>>20, written)
	}
}
