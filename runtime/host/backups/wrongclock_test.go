package backups

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/volumebackup"
)

// TestRetentionWithWrongClocks: the backups that were made last stay, whatever the times in their names.
func TestRetentionWithWrongClocks(t *testing.T) {
	s, _ := node(t, "n1")
	dir, now := t.TempDir(), time.Now()
	s.HostPaths = []string{dir}
	var made []string
	for _, at := range []time.Time{now.AddDate(0, 0, 100), now.AddDate(0, 0, 101), now, time.Unix(60, 0), now.Add(time.Hour)} {
		src := volumebackup.Source{Dir: t.TempDir(), Blocks: locked, About: volumebackup.About{Cluster: "c1", Volume: "db", UID: 17, Created: at}}
		file, err := s.Create(t.Context(), source{Source: src}, Destination{Directory: dir, Keep: 3}, func(int64) error { return nil })
		must(t, err)
		made = append(made, filepath.Base(file))
	}
	left, err := fs.Glob(os.DirFS(dir), "warren-*")
	if want := slices.Sorted(slices.Values(made[2:])); err != nil || !slices.Equal(left, want) {
		t.Errorf("left: %q, %v\nwant: %q", left, err, want)
	}
}

// TestBackupAfterClockWentBack: a backup is due although the last one is dated in the future, and only one.
func TestBackupAfterClockWentBack(t *testing.T) {
	ahead, begun := time.Now().AddDate(0, 0, 100), 0
	x := &job{last: host.BackupState{File: "old", Time: ahead}}
	p := &Scheduler{jobs: map[string]*job{"db-17": x}, Background: func(func(context.Context)) { begun++ }}
	due := []host.BackupJob{{Data: "db-17", Due: true, Last: ahead}}
	p.ReconcileBackups(t.Context(), due)
	*x = job{last: host.BackupState{File: "new", Time: time.Now()}}
	if p.ReconcileBackups(t.Context(), due); begun != 1 {
		t.Errorf("%d backups are begun", begun)
	}
}
