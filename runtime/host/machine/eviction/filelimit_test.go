package eviction

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr/funcr"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/proc"
)

func TestChargesFiles(t *testing.T) {
	for line, want := range map[string]bool{"ro quiet": true, "cgroup.memory=nosocket,nokmem quiet": false} {
		if got := chargesFiles(cgroups.Support{Memory: true}, []byte(line)); got != want {
			t.Errorf("%s: %t, want %t", line, got, want)
		}
	}
	if chargesFiles(cgroups.Support{}, nil) {
		t.Error("files count as charged without a memory controller")
	}
}

func TestFileLimitIsLiftedWhereFilesAreCharged(t *testing.T) {
	for isCharged, want := range map[bool]int{true: math.MaxInt, false: 20000} {
		f := fileLimit{file: filepath.Join(t.TempDir(), "file-max"), isCharged: isCharged}
		for range 2 { // also after somebody has lowered it again
			if err := os.WriteFile(f.file, []byte("20000\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			if lifted := f.lift(20000); lifted != isCharged || proc.ReadNumber(f.file) != want {
				t.Errorf("charged %t: lifted %t to %d, want %d", isCharged, lifted, proc.ReadNumber(f.file), want)
			}
		}
	}
}

func TestFileLimitDoesNotLogAtEachLook(t *testing.T) {
	for limit, want := range map[int64]int{20000: 1, 0: 0, math.MaxInt: 0} {
		lines := 0
		unwritable := t.TempDir()
		f := fileLimit{file: unwritable, isCharged: true, log: funcr.New(func(_, _ string) { lines++ }, funcr.Options{})}
		for range 3 {
			if f.lift(limit) {
				t.Errorf("limit %d was reported as lifted", limit)
			}
		}
		if lines != want {
			t.Errorf("limit %d: %d lines in the log, want %d", limit, lines, want)
		}
	}
}
