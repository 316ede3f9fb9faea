package sites

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/volumes"
)

func TestFindUnsaved(t *testing.T) {
	const restored = 2000
	for name, c := range map[string]struct {
		node              string
		changed, backedUp int64 // without a change, the data cannot be read
		isUnsaved, fails  bool
	}{
		"all is backed up":          {"n1", 1000, restored, false, false},
		"a later sale":              {"n1", 1500, 1000, true, false},
		"backed up after the fetch": {"n1", 2500, 3000, true, false},
		"no backup is known":        {"n1", 1000, 0, true, false},
		"of another node":           {"n2", 1500, 1000, false, false},
		"its disk is missing":       {"n1", 0, 1000, false, true},
	} {
		m := &membership.Member{Env: membership.Env{Self: &membership.Self{DataDir: t.TempDir(), Name: "n1"}}}
		if err := m.Update(func(id *membership.Identity) { id.SuccessorRestored = restored }); err != nil {
			t.Fatal(err)
		}
		db, series := meta.New[v1.Volume]("db"), meta.New[v1.BackupSeries]("offsite-db")
		db.Metadata.UID, db.Status.Node, db.Status.Made, series.Spec.VolumeUID = 7, c.node, true, 7
		if c.backedUp != 0 {
			series.Status.Found.Time = time.Unix(c.backedUp, 0)
		}
		if dir := volumes.DataPath(m.DataDir, "db-7"); c.changed != 0 {
			if err := errors.Join(
				os.MkdirAll(dir, 0o700),
				os.WriteFile(filepath.Join(dir, "rows"), nil, 0o600),
				os.Chtimes(filepath.Join(dir, "rows"), time.Time{}, time.Unix(c.changed, 0)),
				os.Chtimes(dir, time.Time{}, time.Unix(1, 0)),
			); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := findUnsaved(m, []meta.Object{db, series}); (len(got.Volumes) > 0) != c.isUnsaved || (err != nil) != c.fails {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
