package backups

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

func nameAt(at time.Time, rev store.Revision) string {
	return fileName(backup.Header{Cluster: "C1", Created: at, Revision: rev})
}

// TestPruneWithWrongClocks: the backups that were made last stay, whatever the times in their names.
func TestPruneWithWrongClocks(t *testing.T) {
	now, dawn := time.Now(), time.Unix(60, 0)
	ahead := now.AddDate(0, 0, 100)
	for what, made := range map[string][]string{ // in the order of their making
		"it was ahead":           {nameAt(ahead, 1), nameAt(ahead.Add(time.Hour), 2), nameAt(now, 3), nameAt(now.Add(time.Hour), 4)},
		"it is in 1970":          {nameAt(now, 1), nameAt(now.Add(time.Hour), 2), nameAt(dawn.Add(time.Hour), 3), nameAt(dawn, 4)},
		"the store was given up": {nameAt(ahead, 900), nameAt(ahead.Add(time.Hour), 901), nameAt(now, 3), nameAt(now.Add(time.Hour), 4)},
	} {
		dir := t.TempDir()
		touch(t, dir, made...)
		err := pruneFiles(dir, "C1", 4, 2)
		left, _ := fs.Glob(os.DirFS(dir), "*")
		if want := slices.Sorted(slices.Values(made[2:])); err != nil || !slices.Equal(left, want) {
			t.Errorf("%s: left %q, %v; want %q", what, left, err, want)
		}
	}
}

// TestBackupAfterOneFromAhead: the next backup does not wait for the time of the last one to come.
func TestBackupAfterOneFromAhead(t *testing.T) {
	dir := t.TempDir()
	passphrase := filepath.Join(dir, "passphrase")
	if err := os.WriteFile(passphrase, []byte("correct horse battery staple\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		touch(t, dir, nameAt(time.Now().AddDate(0, 0, 100), 1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		tried := false
		s := &FileScheduler{Schedule: backup.Schedule{Dir: dir, PassphraseFile: passphrase, Interval: 24 * time.Hour, Keep: 2}, Cluster: "C1",
			Revision: func() store.Revision { return 2 }, Record: func(context.Context, control.Event) {}, SetHealth: func(error) {},
			Backup: func(context.Context) (*backup.Backup, error) {
				tried = true
				return nil, errors.New("no store")
			}}
		if err := s.Run(ctx); err != nil || !tried {
			t.Errorf("tried: %t, %v", tried, err)
		}
	})
}
