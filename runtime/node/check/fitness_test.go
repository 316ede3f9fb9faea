package check

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyCertainFailuresStopTasks(t *testing.T) {
	onDisk := func(s unix.Statfs_t) []Finding { return judgeDisk("/data", &s, true) }
	onlyDevices := t.TempDir()
	if err := os.MkdirAll(filepath.Join(onlyDevices, "sys/fs/cgroup/devices"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		found    []Finding
		unfit    bool
		problems int
	}{
		"overlayfs":                {onDisk(unix.Statfs_t{Type: unix.OVERLAYFS_SUPER_MAGIC}), true, 0},
		"noexec":                   {onDisk(unix.Statfs_t{Flags: unix.ST_NOEXEC}), true, 0},
		"tmpfs":                    {onDisk(unix.Statfs_t{Type: unix.TMPFS_MAGIC}), false, 0},
		"no control groups":        {controlGroups(t.TempDir()), true, 0},
		"groups that cannot limit": {controlGroups(onlyDevices), false, 1},
	} {
		if got := fitnessOf(c.found); (got.Unfit != "") != c.unfit || len(got.Problems) != c.problems {
			t.Errorf("%s: got %+v, want unfit = %t and %d problems", name, got, c.unfit, c.problems)
		}
	}
	for errno, want := range map[unix.Errno]bool{unix.EPERM: true, unix.EOPNOTSUPP: true, unix.ENOMEM: false, unix.EMFILE: false} {
		if got := isLasting(fmt.Errorf("unshare: %w", errno)); got != want {
			t.Errorf("isLasting(%v) = %t, want %t", errno, got, want)
		}
	}
}
