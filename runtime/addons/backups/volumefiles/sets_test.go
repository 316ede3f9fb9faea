package volumefiles

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/volumebackup"
)

// emptySets makes sets of empty snapshots, each an hour after the last.
type emptySets struct {
	host.Snapshots
	host.SnapshotSets
	dataDir string
	made    int
	newest  map[string]host.Snapshot
}

func (e *emptySets) SnapshotTogether(_ context.Context, ids []string, name string, _ func(int64)) (all []host.Snapshot, err error) {
	e.made++
	at := time.Now().Truncate(time.Second).Add(time.Duration(e.made) * time.Hour)
	for i, id := range ids {
		e.newest[id] = host.Snapshot{Name: name, Made: at, Set: at.String(), With: []string{ids[1-i]}}
		all, err = append(all, e.newest[id]), errors.Join(err, os.MkdirAll(volumes.SnapshotPath(e.dataDir, id, name), 0o700))
	}
	return all, err
}

func (e *emptySets) ListSnapshots(_ context.Context, id string) ([]host.Snapshot, error) {
	return []host.Snapshot{e.newest[id]}, nil
}

func (*emptySets) RemoveSnapshot(context.Context, string, string) error { return nil }

func TestRetentionOfFilesKeepsAWholeSet(t *testing.T) {
	if testing.Short() {
		t.Skip("it derives a key for each of many backups")
	}
	for name, alike := range map[string][]string{"with one schedule": nil, "with a schedule each": {"wal-18"}} {
		t.Run(name, func(t *testing.T) {
			there, refused := &Store{Node: "n2", Cluster: "c1", DataDir: t.TempDir()}, ""
			snapshots := &emptySets{dataDir: t.TempDir(), newest: map[string]host.Snapshot{}}
			p := &Scheduler{Store: Store{Node: "n1", Cluster: "c1", DataDir: snapshots.dataDir, Snapshots: snapshots}}
			p.OpenSecret = func(host.Source) (map[string][]byte, error) { return map[string][]byte{"": []byte("horse")}, nil }
			p.Send = func(ctx context.Context, _ string, r host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
				if r.Data == refused {
					return "", host.ErrNoSpace
				}
				return there.PutBackup(ctx, r, from)
			}
			job := host.BackupJob{VolumeBackup: v1.VolumeBackup{Node: "n2", Keep: 1}, Data: "db-17", With: []string{"wal-18"}, Alike: alike, Due: true}
			backUp := func(wantFiles int) host.BackupState {
				t.Helper()
				state := p.ReconcileBackups(t.Context(), []host.BackupJob{job})[0]
				if files := volumes.BackupFiles(there.DataDir); len(files) != wantFiles || (state.Problem != "") != (refused != "") {
					t.Fatalf("state = %+v with the files %v, want %d", state, files, wantFiles)
				}
				return state
			}
			whole := backUp(2)

			refused = "wal-18"
			backUp(3)
			files, err := volumebackup.ReadDirectory(filepath.Dir(whole.File), []string{"horse"})
			must(t, err)
			if got := files.WithoutHalves().Newest(time.Now())["db"].Path; got != whole.File {
				t.Errorf("a restore takes %s, want %s of the whole set", got, whole.File)
			}

			refused = ""
			if next := backUp(2); next.File == whole.File || snapshots.made != 2 {
				t.Errorf("state = %+v after %d pauses, want the second set, continued", next, snapshots.made)
			}
		})
	}
}
