package diskhealth

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

// makesTestWrite reports whether do makes a test write in dir, which removes the file of an earlier one.
func makesTestWrite(t *testing.T, dir string, do func()) bool {
	t.Helper()
	file := filepath.Join(dir, testFile)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	do()
	return errors.Is(os.Remove(file), fs.ErrNotExist)
}

func TestVolumesWatcher(t *testing.T) {
	self, dir := executable, t.TempDir()
	defer func() { executable = self }()
	var got string
	w := newVolumesWatcher(dir, func(f v1.DiskFault) { got = "[" + string(f.Reason) + "]" })
	for _, step := range []struct {
		what, child string
		at          location
		want        string
		writes      bool
	}{
		{"no first answer", "/bin/true", separateDisk, "", false},
		{"the first answer", self, separateDisk, "[]", true},
		{"a healthy disk", self, separateDisk, "", false},
		{"unmounted", self, sameDisk, "[IOError]", false},
		{"no data directory", self, unknown, "", false},
		{"a child that cannot start", filepath.Join(dir, "none"), separateDisk, "", false},
		{"a child without an answer", "/bin/true", separateDisk, "", false},
		{"mounted again", self, separateDisk, "[]", true},
	} {
		executable, got = step.child, ""
		w.last.Writes = 0 // others write to this disk, too
		writes := makesTestWrite(t, dir, func() { w.check(t.Context(), step.at) })
		if got != step.want || writes != step.writes {
			t.Errorf("%s: reported %q, test write = %t, want %q and %t", step.what, got, writes, step.want, step.writes)
		}
	}
}

func TestStuckWritesAcrossChildren(t *testing.T) {
	defer func(was string) { blockDevices = was }(blockDevices)
	blockDevices = t.TempDir()
	dir := t.TempDir()
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		t.Fatal(err)
	}
	err := os.CopyFS(fmt.Sprintf("%s/%d:%d", blockDevices, unix.Major(stat.Dev), unix.Minor(stat.Dev)), fstest.MapFS{
		"stat":     {Data: []byte("9 0 0 0 100")},
		"inflight": {Data: []byte("0 1")},
	})
	if err != nil {
		t.Fatal(err)
	}
	var state probeState
	for i, want := range []bool{false, true, false} {
		if got := makesTestWrite(t, dir, func() { state = NewWatcher(dir).probeAfter(state) }); got != want {
			t.Errorf("probe %d: test write = %t, want %t", i, got, want)
		}
	}
}

// failingFS has one volume, and fails to open the file that it names.
type failingFS string

func (f failingFS) Open(name string) (fs.File, error) {
	if name == string(f) {
		return nil, unix.EIO
	}
	return fstest.MapFS{".frozen": {}, "db/volume.json": {}}.Open(name)
}

func TestChooseSample(t *testing.T) {
	for fails, want := range map[failingFS]v1.DiskFaultReason{
		"": "", ".": v1.DiskIOError, "db/volume.json": v1.DiskIOError,
	} {
		if got := new(disk).chooseSample(fails).Reason; got != want {
			t.Errorf("%q fails: reason = %q, want %q", fails, got, want)
		}
	}
}
