package pool

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"warren.io/warren/apis/meta"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func failsWith(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("error = %v, want %q", err, want)
	}
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]meta.Bytes{"": 0, "off": Off, "20Gi": 20 << 30, "1000000000": 953 << 20} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("ParseSize(%q) = %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"0", "-1", "20", "511Mi", "on", "50%"} {
		_, err := ParseSize(text)
		failsWith(t, err, "at least 512Mi")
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
	for _, size := range []meta.Bytes{MinSize, largeSize} {
		image, err := os.Create(filepath.Join(t.TempDir(), "image"))
		succeed(t, err)
		defer image.Close()
		succeed(t, format(image, size))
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
