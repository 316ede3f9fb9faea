package volumes

import (
	"context"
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
	changed := make(chan struct{}, 1)
	s.OnChange(func() { changed <- struct{}{} })
	for i, name := range []string{"first", "second"} {
		dir := filepath.Join(s.folder("db-7"), name)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := s.writeRecord(dir, snapshotRecord{Snapshot: host.Snapshot{Scheduled: true, Made: time.Now().AddDate(0, 0, 100+i)}}); err != nil {
			t.Fatal(err)
		}
	}
	job := []host.SnapshotJob{{Data: "db-7", Every: time.Hour, Keep: 2}}
	s.Reconcile(job, func(do func(context.Context)) { go do(t.Context()) })
	<-changed
	if all, err := s.List("db-7"); err != nil || len(all) != 2 || !strings.HasPrefix(all[0].Name, "auto-") || all[1].Name != "second" {
		t.Errorf("left: %+v, %v", all, err)
	}
	s.Reconcile(job, func(func(context.Context)) { t.Error("another one is begun at once") })
}
