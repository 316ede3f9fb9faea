package backups

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/control"
)

func touch(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPrune(t *testing.T) {
	dir, at := t.TempDir(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	others := []string{"notes.txt", "warren-OTHER-20200101T000000Z-r1.backup", "warren-C1-20200101T000000Z-r1.backup.old", "warren-C1-2020-r1.backup"}
	touch(t, dir, others...)
	var ours []string
	for i := range 5 {
		b := &backup.Backup{Header: backup.Header{Cluster: "C1", Created: at.AddDate(0, 0, i), Revision: int64(998 + i)}}
		ours = append(ours, fileName(b.Header))
	}
	touch(t, dir, ours...)
	last, err := newestFile(dir, "C1", 1002)
	if err != nil || last.name != ours[4] || last.rev != 1002 || !last.at.Equal(at.AddDate(0, 0, 4)) {
		t.Errorf("newest: %+v %v", last, err)
	}
	if err := pruneFiles(dir, "C1", 1002, 2); err != nil {
		t.Fatal(err)
	}
	entries, _ := os.ReadDir(dir)
	left := map[string]bool{}
	for _, e := range entries {
		left[e.Name()] = true
	}
	for _, name := range append(others, ours[3], ours[4]) {
		if !left[name] {
			t.Errorf("%s is gone", name)
		}
	}
	if len(left) != len(others)+2 {
		t.Errorf("left: %v", left)
	}
	if _, err := newestFile(filepath.Join(dir, "none"), "C1", 1002); err == nil {
		t.Error("a directory that is missing")
	}
}

func TestFirstFailure(t *testing.T) {
	s, now, bad := &FileScheduler{running: true, SetHealth: func(error) {}}, time.Now(), errors.New("no stick")
	for i, c := range []struct {
		err   error
		fresh bool
	}{{nil, false}, {bad, true}, {bad, false}, {errors.New("other"), false}, {nil, false}, {bad, true}} {
		got := false
		s.Record = func(context.Context, control.Event) { got = true }
		s.report(t.Context(), now, c.err)
		if got != c.fresh {
			t.Errorf("%d: told %t", i, got)
		}
	}
	if c := s.Checks(t.Context()); len(c) != 1 || !c[0].OK || c[0].Message != "warning: no stick" {
		t.Errorf("%+v", c)
	}
}
