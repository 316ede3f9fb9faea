package xfsimage

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/reflink"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestKernelStructs(t *testing.T) {
	sizes := map[uintptr]uintptr{ioctlGeometry: unsafe.Sizeof(geometry{}), ioctlGrow: unsafe.Sizeof(growRequest{})}
	for request, size := range sizes {
		if want := request >> 16 & 0x3fff; size != want {
			t.Errorf("the argument of %#x has %d bytes, want %d", request, size, want)
		}
	}
}

// TestTemplates checks that the templates have their sizes, and no feature that Linux 5.10 lacks.
func TestTemplates(t *testing.T) {
	const finobt, reflink, ftype, sparseInodes, bigtime = 1, 4, 1, 2, 8
	const wantFeatures = (finobt|reflink)<<32 | ftype | sparseInodes | bigtime
	for _, size := range []meta.Bytes{MinSize, mediumSize, largeSize, hugeSize} {
		image, err := os.Create(filepath.Join(t.TempDir(), "volumes.img"))
		succeed(t, err)
		defer image.Close()
		succeed(t, format(image, size))
		if (Image{Dir: filepath.Dir(image.Name())}).wasRepaired() {
			t.Errorf("the template of %s passes for repaired", size)
		}
		superblock := make([]byte, blockSize)
		_, err = image.ReadAt(superblock, 0)
		succeed(t, err)
		if got := meta.Bytes(binary.BigEndian.Uint64(superblock[8:])) * blockSize; got != size {
			t.Errorf("size = %s, want %s", got, size)
		}
		if got := binary.BigEndian.Uint64(superblock[212:]); got != wantFeatures {
			t.Errorf("features of %s = %#x, want %#x", size, got, wantFeatures)
		}
	}
}

func mountedImage(t *testing.T) Image {
	t.Helper()
	m := Image{Dir: t.TempDir()}
	if os.Geteuid() != 0 || CheckKernel() != nil {
		t.Skip("this needs root, XFS and loop devices")
	}
	succeed(t, m.Create(MinSize))
	if err := m.Mount(t.Context(), false); err != nil {
		t.Skipf("this needs the right to mount: %v", err)
	}
	t.Cleanup(func() { succeed(t, m.Unmount()) })
	return m
}

func TestNoSecondDevice(t *testing.T) {
	if _, err := attachLoop(mountedImage(t).File()); !errors.Is(err, errAttached) {
		t.Fatalf("a second device: %v, want %v", err, errAttached)
	}
}

func TestGrowthReachesSuperblock(t *testing.T) {
	const want = MinSize + GroupSize
	m := mountedImage(t)
	succeed(t, m.Grow(want))
	image, err := os.Open(m.File())
	succeed(t, err)
	defer image.Close()
	var blocks [8]byte
	_, err = image.ReadAt(blocks[:], 8)
	succeed(t, err)
	if got := meta.Bytes(binary.BigEndian.Uint64(blocks[:])) * blockSize; got != want {
		t.Errorf("size on disk = %s, want %s", got, want)
	}
}

func TestResizeRepairsTheImage(t *testing.T) {
	m := mountedImage(t)
	succeed(t, errors.Join(m.Resize(4*GroupSize), m.Resize(2*GroupSize)))
	// As after a copy that fills holes, and an interrupted growth.
	succeed(t, m.fallocate(0, []reflink.Range{{End: 5 * GroupSize}}))
	for _, groups := range []meta.Bytes{2, 3, 2, 5} {
		want := groups * GroupSize
		succeed(t, m.Resize(want))
		if _, got := measure(m.File()); m.Usable() != want || got < want || got > want+1<<20 {
			t.Errorf("%s are usable and %s allocated, want %s", m.Usable(), got, want)
		}
	}
}

// cp -a of a data directory copies both the image and what is mounted.
func TestCopyBeneathTheMountIsPutAside(t *testing.T) {
	m := Image{Dir: t.TempDir()}
	volume := filepath.Join(m.Content(), "db-7")
	succeed(t, errors.Join(os.MkdirAll(volume, 0o700), m.makeMountPoint()))
	_, err := os.Stat(volume)
	succeed(t, err) // without an image it is all that is left

	succeed(t, errors.Join(os.WriteFile(m.File(), []byte("image"), 0o600), m.makeMountPoint(), m.makeMountPoint()))
	aside, _ := filepath.Glob(filepath.Join(m.Dir, "stale-copy-*", "db-7"))
	if _, err := os.Stat(volume); err == nil || errors.Is(err, os.ErrNotExist) || len(aside) != 1 {
		t.Errorf("error = %v, put aside = %q; want a volume that is neither there nor absent, and its copy", err, aside)
	}
}
