package volumes

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unsafe"

	"warren.io/warren/runtime/host/volumes/reflink"
)

// TestSizesOfKernel: the structures have the sizes that the kernel uses.
func TestSizesOfKernel(t *testing.T) {
	if a, q := unsafe.Sizeof(reflink.Attributes{}), unsafe.Sizeof(quota{}); a != 28 || q != 72 {
		t.Errorf("struct fsxattr has %d bytes, struct if_dqblk %d", a, q)
	}
}

func TestBlocks(t *testing.T) {
	for size, want := range map[int64]uint64{0: 0, 1: 1, 1024: 1, 1025: 2, 10 << 30: 10 << 20} {
		if got := blocksOf(size); got != want {
			t.Errorf("%d bytes are %d blocks, want %d", size, got, want)
		}
	}
}

func TestNamedProjects(t *testing.T) {
	got := map[uint32]bool{}
	namedProjects([]byte("# ours\n42:/srv/db\n\nlogs:1073741830\n7:/srv/7:x\nbad:99999999999\n"), got)
	if all := slices.Sorted(maps.Keys(got)); !slices.Equal(all, []uint32{7, 42, 1073741830}) {
		t.Errorf("these are taken: %v", all)
	}
}

// TestWithin: if something could not be renamed once its directory has a project, nothing gets one.
func TestWithin(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "a", "b"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := write("rows")(filepath.Join(dir, "a", "b")); err != nil {
		t.Fatal(err)
	}
	if paths, err := listTree(dir); err != nil || len(paths) != 4 || paths[0] != dir {
		t.Error(paths, err)
	}
	if err := os.Symlink("b", filepath.Join(dir, "a", "link")); err != nil {
		t.Fatal(err)
	}
	if paths, err := listTree(dir); err != nil || paths != nil {
		t.Error(paths, err)
	}
}
