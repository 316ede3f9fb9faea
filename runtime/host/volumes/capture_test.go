package volumes

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
)

func TestCaptureNoticesARestore(t *testing.T) {
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	if _, err := s.Make(t.Context(), "db-7", host.Snapshot{Name: "a"}, nil); err != nil {
		t.Fatal(err)
	}
	o := blocks.Options{Sink: func(blocks.Block) error { return nil }}
	if r, err := s.Capture(t.Context(), "db-7", o); err != nil || r.Sent != int64(len("rows")) {
		t.Fatalf("capture = %+v, %v, want the rows", r, err)
	}
	o.Sink = func(blocks.Block) error {
		_, err := s.Restore(t.Context(), "db-7", "a", nil)
		return err
	}
	if _, err := s.Capture(t.Context(), "db-7", o); !errors.Is(err, host.ErrNotReady) {
		t.Errorf("error = %v, want one about replaced data", err)
	}
}

func TestSnapshotPauseIsBounded(t *testing.T) {
	defer func(was time.Duration) { maxSnapshotPause = was }(maxSnapshotPause)
	maxSnapshotPause = time.Nanosecond
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	if _, err := s.Make(t.Context(), "db-7", host.Snapshot{Name: "a"}, nil); err != nil {
		t.Errorf("without writers: %v", err)
	}
	s.tasks = oneWriter{}
	_, err := s.Make(t.Context(), "db-7", host.Snapshot{Name: "b"}, nil)
	if _, ok := errors.AsType[*blocks.PauseError](err); !ok {
		t.Errorf("error = %v, want a PauseError", err)
	}
}

func TestDamageOfTheDataIsReported(t *testing.T) {
	n1, _, l := pairOf(t, 0)
	event := ""
	n1.Warn = func(volume, reason, _ string) { event = volume + " " + reason }
	n1.damage.note("db-7", "rows")
	if s := n1.await(n1.view(l, 0, ""), isMade); event != "db DataDamaged" || !strings.Contains(s.Damage, "rows") {
		t.Errorf("event = %q, damage = %q, want both", event, s.Damage)
	}
}

func TestDamageOfTheCopyIsAnEvent(t *testing.T) {
	s, _ := snapshotsOf(t, t.TempDir(), noTasks{})
	k, event := s.store, ""
	k.Warn = func(volume, reason, _ string) { event = volume + " " + reason }
	synctest.Test(t, func(t *testing.T) {
		var memory blocks.Memory
		round := func() {
			near, far := net.Pipe()
			defer near.Close()
			go new(blocks.Sender).Send(t.Context(), far, blocks.Tree{Dir: k.env.path("db-7")}.Capture)
			if _, err := k.env.receiveCopy(t.Context(), host.Volume{Name: "db", UID: 7}, near, &memory, setRound{}); err != nil {
				t.Fatal(err)
			}
		}
		round()
		dir := k.env.replica("db-7").Dir
		files, _ := filepath.Glob(dir + "/*")
		info, err := os.Stat(files[0])
		if err := errors.Join(err, write("rust")(dir), os.Chtimes(files[0], time.Time{}, info.ModTime())); err != nil {
			t.Fatal(err)
		}
		<-time.After(8 * 24 * time.Hour)
		if round(); event != "db DataDamaged" || read(t, dir) != "rows" {
			t.Errorf("event = %q, copy = %q, want an event and a repair", event, read(t, dir))
		}
	})
}
