package volumefiles

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/addons/backups/restore/staging"
	"warren.io/warren/runtime/host/volumes/unfinished"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

func TestRestartRemovesRestoresThatCannotContinue(t *testing.T) {
	s := &Store{DataDir: t.TempDir()}
	resumable, other := s.restoreDir("restore.a-1"), s.restoreDir("restore.b-1")
	err := errors.Join(os.MkdirAll(resumable, 0o700), os.MkdirAll(other, 0o700), os.WriteFile(filepath.Join(resumable, unfinished.CheckpointsFile), nil, 0o600))
	if err := errors.Join(err, s.CleanUp(t.Context(), nil)); err != nil {
		t.Fatal(err)
	}
	if !osfile.Exists(resumable) || osfile.Exists(other) {
		t.Errorf("resumable stays: %t, other stays: %t; want true, false", osfile.Exists(resumable), osfile.Exists(other))
	}
}

// interruptRestore leaves a restore that can be resumed.
func interruptRestore(t *testing.T, s *Store, id string) {
	t.Helper()
	outage := errors.New("outage")
	err := s.Stage(id, nil, func(dir string) error {
		return staging.FillFromWalk(t.Context(), dir, []byte(id), func(volumebackup.Sink) error { return outage }, nil)
	})
	if !errors.Is(err, outage) {
		t.Fatalf("Stage = %v, want the outage", err)
	}
}

func TestRestoreReplacesInterruptedOneOfItsVolume(t *testing.T) {
	s := &Store{DataDir: t.TempDir()}
	for _, id := range []string{"restore.a-1", "restore.b-1", "restore.a-2"} {
		interruptRestore(t, s, id)
	}
	for id, want := range map[string]bool{"restore.a-1": false, "restore.b-1": true, "restore.a-2": true} {
		if got := osfile.Exists(s.restoreDir(id)); got != want {
			t.Errorf("%s stays: %t, want %t", id, got, want)
		}
	}
}

func TestInterruptedRestoreExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const id = "restore.a-1"
		s := &Store{DataDir: t.TempDir()}
		interruptRestore(t, s, id)
		time.Sleep(resumeWithin / 2)
		interruptRestore(t, s, id)
		time.Sleep(resumeWithin - time.Minute)
		if !osfile.Exists(s.restoreDir(id)) {
			t.Error("the restore is gone within a day of its last attempt")
		}
		time.Sleep(2 * time.Minute)
		if osfile.Exists(s.restoreDir(id)) {
			t.Error("the restore is left after a day")
		}
	})
}
