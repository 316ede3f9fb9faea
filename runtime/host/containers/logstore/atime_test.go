package logstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// A changed access time is a write to the disk.
func TestReadingLogsKeepsAccessTimes(t *testing.T) {
	s := New(t.TempDir())
	keep(t, s, "gone", "old\n")
	must(t, s.SetOrigin("web", 1, service("web")))
	must(t, s.BeginAttempt("web", 1))
	write(s, "web", "first\n")
	must(t, s.BeginAttempt("web", 2))
	var paths []string
	must(t, filepath.WalkDir(s.dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	}))
	longAgo := time.Unix(1e9, 0)
	for _, path := range paths {
		must(t, os.Chtimes(path, longAgo, time.Time{}))
	}

	logs, err := s.List()
	must(t, err)
	lines := 0
	count := func(host.LogLine) error { lines++; return nil }
	for _, l := range logs {
		must(t, s.ReadLogs(t.Context(), l.ID, host.LogOptions{Tail: -1}, count))
	}
	must(t, s.ReadLogs(t.Context(), "web", host.LogOptions{Tail: 1, Previous: true}, count))
	if lines != 3 {
		t.Errorf("read %d lines, want 3", lines)
	}
	for _, path := range paths {
		var stat unix.Stat_t
		must(t, unix.Stat(path, &stat))
		if at := time.Unix(stat.Atim.Unix()); !at.Equal(longAgo) {
			t.Errorf("the access time of %s has changed to %v", path, at)
		}
	}
}
