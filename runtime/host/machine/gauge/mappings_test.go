package gauge

import (
	"cmp"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadsMappedData(t *testing.T) {
	const little = 1 << 20
	for name, c := range map[string]struct {
		dir, file         string
		size, read        int
		protection, flags int
		want              bool
	}{
		"a little of a large file": {size: largeMapping, read: little, want: true},
		"a large file at rest":     {size: largeMapping},
		"a small database":         {size: little, read: little},
		"a large program":          {size: largeMapping, read: little, protection: unix.PROT_EXEC},
		"locales":                  {size: largeMapping, read: little, file: "locale-archive"},
		"shared memory":            {size: largeMapping, read: little, flags: unix.MAP_ANONYMOUS},
		"a file in memory":         {size: largeMapping, read: little, dir: "/dev/shm"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GOTMPDIR", cmp.Or(c.dir, "/var/tmp")) // /tmp may be in memory
			f := write(t, filepath.Join(t.TempDir(), cmp.Or(c.file, "map tiles")), c.read)
			if err := f.Truncate(int64(c.size)); err != nil {
				t.Fatal(err)
			}
			data, err := unix.Mmap(int(f.Fd()), 0, largeMapping, unix.PROT_READ|c.protection, unix.MAP_SHARED|c.flags)
			if err != nil {
				t.Fatal(err)
			}
			_ = crc32.ChecksumIEEE(data[:c.read]) // touches the pages
			if got := readsMappedData(os.Getpid()); got != c.want {
				t.Errorf("readsMappedData = %t, want %t", got, c.want)
			}
			if err := unix.Munmap(data); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestHungProbeKeepsTheLastAnswer(t *testing.T) {
	var readers Readers
	for !readers.has(1, func(int) bool { return true }) {
		runtime.Gosched()
	}
	hangs := func(int) bool {
		<-t.Context().Done()
		return false
	}
	for range 2 {
		if !readers.has(1, hangs) {
			t.Error("the process is no reader any more")
		}
	}
}
