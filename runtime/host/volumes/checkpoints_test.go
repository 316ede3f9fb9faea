package volumes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/policy/provenance"
)

// update is a service with two volumes, whose version 1 has written "1" to both.
type update struct {
	*Checkpoints
	t    *testing.T
	dir  string
	data []string
}

var updatedVolumes = []string{"db-7", "wal-8"}

func newUpdate(t *testing.T) *update {
	u := &update{t: t, dir: t.TempDir()}
	u.restart()
	for _, v := range []host.Volume{{Name: "db", UID: 7}, {Name: "wal", UID: 8}} {
		at, err := u.s.store.Provide(v, func(string) error { return nil })
		u.must(err)
		u.data = append(u.data, at)
	}
	u.write("1")
	return u
}

func (u *update) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

func (u *update) restart() {
	k, _ := open(u.t, u.dir)
	u.Checkpoints = NewCheckpoints(k.Snapshots(noTasks{}))
}

func (u *update) write(text string) {
	for _, dir := range u.data {
		u.must(os.WriteFile(filepath.Join(dir, "schema"), []byte(text), 0o600))
	}
}

func startOf(image string, task int64) checkpoint.Start {
	w := checkpoint.Writer{Task: task, Role: checkpoint.Server, Service: "db", Version: provenance.Version{Image: image}}
	return checkpoint.Start{Writer: w, Volumes: updatedVolumes, IsNew: true, Last: provenance.Version{Image: "db:1"}}
}

func (u *update) admit(image string, task int64) checkpoint.Outcome {
	u.t.Helper()
	out, err := checkpoint.Admit(u.t.Context(), u.Checkpoints, startOf(image, task))
	u.must(err)
	u.must(out.Error)
	return out
}

// expect checks the data of both volumes, and then that of all that is among their snapshots.
func (u *update) expect(want ...string) {
	u.t.Helper()
	for _, id := range updatedVolumes {
		snapshots, err := u.s.snapshotPaths(id)
		u.must(err)
		var got []string
		for _, dir := range append([]string{u.s.find(id)}, snapshots...) {
			text, err := os.ReadFile(filepath.Join(dir, contentDir, "schema"))
			u.must(err)
			got = append(got, string(text))
		}
		if !slices.Equal(got, want) {
			u.t.Fatalf("%s and its snapshots have %q, want %q", id, got, want)
		}
	}
}

func TestCheckpointHasTheLastWriteAndComesBack(t *testing.T) {
	u := newUpdate(t)
	checkpoint.Prepare(t.Context(), u.Checkpoints, startOf("db:2", 2))
	u.expect("1", "1")
	u.write("1, at its stop")
	u.admit("db:2", 2)
	u.write("half of 2")

	u.restart()
	if out := u.admit("db:1", 3); !strings.HasPrefix(out.PutAside, "before-rollback-") || out.Made != "" {
		t.Errorf("outcome = %+v", out)
	}
	u.expect("1, at its stop", "half of 2")
	if r := u.LastRestore("db-7"); r.ID == "" || !r.Rollback {
		t.Errorf("last restore = %+v", r)
	}
	u.restart()
	u.admit("db:1", 3)
	u.expect("1, at its stop", "half of 2")
}

// cutOffRollback leaves what a kill leaves after so many exchanges.
func (u *update) cutOffRollback(exchanged int) {
	for i, id := range updatedVolumes {
		c, _ := checkpoint.Current(u.Checkpoints, id)
		dir := u.s.snapshotDir(id, c.Snapshot)
		r, err := readCheckpoint(dir)
		u.must(err)
		r.Replaces = inodeOf(u.data[i])
		u.must(writeJSON(filepath.Join(dir, checkpointFile), r))
		u.must(u.s.noteRestore(id, dir, v1.VolumeRestore{Rollback: true}))
		if i < exchanged {
			u.must(exchangeData(dir, u.data[i]))
		}
	}
	u.restart()
}

func TestInterruptedRollbackIsCompletedBeforeAnyTaskStarts(t *testing.T) {
	for _, exchanged := range []int{1, 2} {
		u := newUpdate(t)
		u.admit("db:2", 2)
		u.write("half of 2")
		u.cutOffRollback(exchanged)
		u.expect("1", "half of 2")
		for _, id := range updatedVolumes {
			if c, _ := checkpoint.Current(u.Checkpoints, id); !strings.HasPrefix(c.Snapshot, asidePrefix) {
				t.Errorf("after %d exchanges, the failed update's data of %s is named %s", exchanged, id, c.Snapshot)
			}
		}
	}
}

func TestSecondRollbackOutlastsAKillBeforeItsExchange(t *testing.T) {
	u := newUpdate(t)
	u.admit("db:2", 2)
	u.write("half of 2")
	u.admit("db:1", 3)
	u.admit("db:3", 4)
	u.write("half of 3")
	u.cutOffRollback(0)
	u.admit("db:1", 5)
	u.expect("1", "half of 2", "half of 3")
}

func TestRollbackThatOneVolumeRefusesChangesNone(t *testing.T) {
	u := newUpdate(t)
	u.admit("db:2", 2)
	u.write("half of 2")
	u.must(os.WriteFile(u.s.frozenFile("wal-8"), nil, 0o600))
	if out := u.admit("db:1", 3); out.Unrestored == "" {
		t.Errorf("outcome = %+v", out)
	}
	u.expect("half of 2", "1", "half of 2") // the last is the way back from version 1
}

func TestRollbackIncludesAVolumeThatTheUpdateHasAdded(t *testing.T) {
	u := newUpdate(t)
	u.admit("db:2", 2)
	u.write("half of 2")
	back := startOf("db:1", 3)
	back.Volumes = back.Volumes[:1]
	_, err := checkpoint.Admit(t.Context(), u.Checkpoints, back)
	u.must(err)
	u.expect("1", "half of 2")
}

func TestCheckpointDoesNotUndoARestore(t *testing.T) {
	u := newUpdate(t)
	u.admit("db:2", 2)
	u.write("repaired")
	made, err := u.s.MakeTogether(t.Context(), updatedVolumes, host.Snapshot{Name: "a"}, nil)
	u.must(err)
	_, err = u.s.RestoreTogether(t.Context(), updatedVolumes, "a", nil)
	u.must(err)
	if r := u.LastRestore("wal-8"); r.ID == "" || r.DataTime.Before(made[1].Made) {
		t.Errorf("last restore = %+v, want one of %s", r, made[1].Made)
	}
	if out := u.admit("db:1", 3); out.Unrestored == "" || out.PutAside != "" {
		t.Errorf("outcome = %+v", out)
	}
}

func TestDraftAndCheckpointAreRemoved(t *testing.T) {
	u := newUpdate(t)
	follow := func(uses ...checkpoint.Use) {
		for _, id := range updatedVolumes {
			u.must(checkpoint.Follow(t.Context(), u.Checkpoints, id, uses))
		}
	}
	checkpoint.Prepare(t.Context(), u.Checkpoints, startOf("db:2", 2))
	follow()
	u.expect("1")

	u.admit("db:2", 2)
	u.write("2")
	follow(checkpoint.Use{Writer: startOf("db:2", 2).Writer, Progress: checkpoint.Serving})
	u.expect("2", "1")
	follow(checkpoint.Use{Writer: startOf("db:2", 2).Writer, Progress: checkpoint.Proven})
	u.expect("2")
}
