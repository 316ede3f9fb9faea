package volumes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// stage adds kept data with one file.
func stage(t *testing.T, dir, id, text string) {
	t.Helper()
	tmp := filepath.Join(dir, "staged")
	err := errors.Join(os.MkdirAll(filepath.Join(tmp, contentDir), 0o700), os.WriteFile(filepath.Join(tmp, contentDir, "staged"), []byte(text), 0o600))
	if err = errors.Join(err, AddKept(dir, id, tmp)); err != nil {
		t.Fatal(err)
	}
}

// takeStep carries out a step on db-7 in a store that has just been opened, as after a restart.
func takeStep(t *testing.T, dir string, step v1.VolumeStep) (*Snapshots, v1.VolumeStepResult) {
	t.Helper()
	k, _ := open(t, dir)
	s := k.Snapshots(noTasks{})
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if r := k.ReconcileVolumes(t.Context(), []host.Volume{{Name: "db", UID: 7, Step: step}})[0].Step; r.Turn != 0 {
			return s, r
		}
	}
	t.Fatal("the step does not end")
	return nil, v1.VolumeStepResult{}
}

func staged(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, Folder, "db-7", contentDir, "staged"))
	return string(text)
}

func TestReplaceOnce(t *testing.T) {
	dir := t.TempDir()
	snapshotsOf(t, dir, noTasks{})
	stage(t, dir, "a-1", "first")
	stage(t, dir, "a-2", "second")
	first := v1.VolumeStep{Turn: 10, Action: v1.ActionReplace, Data: "a-1"}
	_, one := takeStep(t, dir, first)
	if _, again := takeStep(t, dir, first); one.Error != "" || one.Snapshot == "" || again != one || staged(dir) != "first" {
		t.Fatalf("got %+v, then %+v, and the data %q", one, again, staged(dir))
	}
	takeStep(t, dir, v1.VolumeStep{Turn: 11, Action: v1.ActionReplace, Data: "a-2"})
	s, old := takeStep(t, dir, v1.VolumeStep{Turn: 9, Action: v1.ActionEmpty}) // a node may know less than its disk
	if !strings.Contains(old.Error, "a later step") {
		t.Errorf("a step that was not carried out: %+v", old)
	}
	all, err := s.List("db-7")
	if kept, _ := s.store.KeptData(); staged(dir) != "second" || len(all) != 2 || err != nil || len(kept) != 0 {
		t.Errorf("data %q, snapshots %v (%v), kept %v", staged(dir), all, err, kept)
	}
}

func TestFailedStepChangesNothing(t *testing.T) {
	dir := t.TempDir()
	stage(t, dir, "a-1", "first")
	takeStep(t, dir, v1.VolumeStep{Turn: 1, Action: v1.ActionAdopt, Data: "a-1"})
	stage(t, dir, "a-2", "second")
	for want, step := range map[string]v1.VolumeStep{
		"no kept data a-3; available: a-2": {Turn: 2, Action: v1.ActionReplace, Data: "a-3"},
		"has received its own":             {Turn: 3, Action: v1.ActionAdopt, Data: "a-2"},
	} {
		if _, r := takeStep(t, dir, step); !strings.Contains(r.Error, want) || staged(dir) != "first" {
			t.Errorf("got %+v and the data %q, want %q", r, staged(dir), want)
		}
	}
}

func TestReplaceContinuesAfterPowerCut(t *testing.T) {
	dir := t.TempDir()
	snapshotsOf(t, dir, noTasks{})
	stage(t, dir, "a-1", "first")
	step := v1.VolumeStep{Turn: 10, Action: v1.ActionReplace, Data: "a-1"}
	_, want := takeStep(t, dir, step)
	if err := os.Rename(filepath.Join(dir, Folder, "db-7"), KeptDataPath(dir, "a-1")); err != nil { // as between the two renames
		t.Fatal(err)
	}
	if _, got := takeStep(t, dir, step); got != want || staged(dir) != "first" {
		t.Errorf("got %+v and the data %q, want %+v", got, staged(dir), want)
	}
}

func TestEmptyOnlyOnRequest(t *testing.T) {
	dir := t.TempDir()
	stage(t, dir, "db-3", "old")
	k, _ := open(t, dir)
	v := host.Volume{Name: "db", UID: 7}
	if _, err := k.Provide(v, write("image")); err == nil || !strings.Contains(err.Error(), "left the kept data db-3") {
		t.Fatalf("a volume started empty beside kept data: %v", err)
	}
	s, _ := takeStep(t, dir, v1.VolumeStep{Turn: 1, Action: v1.ActionEmpty})
	fills := 0
	for range 2 {
		at, err := s.store.Provide(v, func(to string) error { fills++; return write("image")(to) })
		if files, _ := os.ReadDir(at); err != nil || len(files) != 1 || fills != 1 {
			t.Errorf("after a reset: %v, %v, filled %d times", files, err, fills)
		}
	}
	if err := s.store.RemoveKept("../db-7"); !errors.Is(err, host.ErrInvalidName) {
		t.Errorf("removing a path: %v", err)
	}
	if err := errors.Join(s.store.RemoveKept("db-3"), s.store.RemoveKept("db-7")); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("removing data that is in use: %v", err)
	}
	if kept, _ := s.store.KeptData(); len(kept) != 0 {
		t.Errorf("still kept: %v", kept)
	}
}

func TestSnapshotRestoresLostData(t *testing.T) {
	s, data := snapshotsOf(t, t.TempDir(), noTasks{})
	if _, err := s.Make(t.Context(), "db-7", host.Snapshot{Name: "a"}, nil); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Dir(data)); err != nil {
		t.Fatal(err)
	}
	for i := range 3 { // several in one second
		aside, err := s.Restore(t.Context(), "db-7", "a", nil)
		if files, _ := os.ReadDir(data); err != nil || len(files) != 1 || (aside.Name == "") != (i == 0) {
			t.Fatalf("restore %d: %v, %+v, %v", i, files, aside, err)
		}
	}
}

func TestTaskEndsDirectRead(t *testing.T) {
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	err := s.ReadDirect(t.Context(), "db-7", func(_ context.Context, _ string, unchanged func() error) error {
		if err := unchanged(); err != nil {
			t.Error(err)
		}
		if _, err := s.store.Provide(host.Volume{Name: "db", UID: 7}, nil); err != nil {
			t.Error(err)
		}
		return unchanged()
	})
	if !errors.Is(err, errWritten) {
		t.Errorf("got %v", err)
	}
}

func TestAdoptFindsItsDataAgain(t *testing.T) {
	dir := t.TempDir()
	stage(t, dir, "old-1", "first")
	k, _ := open(t, dir)
	for uid := range int64(3) {
		v := host.Volume{Name: "db", UID: 5 + uid, Adopt: "old-1"}
		if _, err := k.Provide(v, nil); err != nil {
			t.Fatal(err)
		}
		if s, err := k.HasData(v.ID()); err != nil || !s.Exists || !s.StartedEmpty.IsZero() {
			t.Errorf("adopted data: %+v, %v", s, err)
		}
		if v.UID < 7 {
			if err := os.Rename(filepath.Join(dir, Folder, v.ID()), KeptDataPath(dir, v.ID())); err != nil {
				t.Fatal(err)
			}
		}
	}
	if staged(dir) != "first" {
		t.Errorf("the third volume has %q", staged(dir))
	}
	stage(t, dir, "web-2", "other")
	if _, err := k.Provide(host.Volume{Name: "web", UID: 9, Adopt: "typo-1"}, nil); err == nil {
		t.Error("a volume got data that it did not name")
	}
}
