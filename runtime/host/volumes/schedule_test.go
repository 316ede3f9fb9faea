package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// TestScheduleAfterClockWentBack: the snapshots so far are dated in the future, as after a clock that was ahead, or a boot in 1970. Each new
// one counted as the oldest, and was removed and made again without end.
func TestScheduleAfterClockWentBack(t *testing.T) {
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	for i, name := range []string{"first", "second"} {
		dir := filepath.Join(s.folder("db-7"), name)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := s.writeRecord(dir, snapshotRecord{Snapshot: host.Snapshot{Scheduled: true, Made: time.Now().AddDate(0, 0, 100+i)}}); err != nil {
			t.Fatal(err)
		}
	}
	state := s.Reconcile(t.Context(), []host.SnapshotJob{{Data: "db-7", Keep: 2, Due: true}})[0]
	if all, err := s.List("db-7"); err != nil || len(all) != 2 || !strings.HasPrefix(all[0].Name, "auto-") || all[1].Name != "second" {
		t.Errorf("left: %+v, %v", all, err)
	}
	if !state.Made || state.Last.After(time.Now()) {
		t.Errorf("state = %+v, want the new snapshot as the last", state)
	}
}
