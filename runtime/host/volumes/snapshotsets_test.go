package volumes

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

var database = []string{"data-7", "wal-8"}

// twoVolumes is a task that writes the same text into two volumes, and a new one just before each freeze.
type twoVolumes struct {
	*testing.T
	*Snapshots
	dir     string
	freezes int
	stopped func()
}

func newTwoVolumes(t *testing.T) *twoVolumes {
	x := &twoVolumes{T: t, dir: t.TempDir()}
	k, _ := open(t, x.dir)
	for _, v := range []host.Volume{{Name: "data", UID: 7}, {Name: "wal", UID: 8}} {
		_, err := k.Provide(v, write("0"))
		x.check(err)
	}
	x.Snapshots = k.Snapshots(x)
	return x
}

func (x *twoVolumes) check(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *twoVolumes) write(text string) {
	for _, id := range database {
		x.check(write(text)(x.path(id)))
	}
}

func (x *twoVolumes) expect(text string) {
	x.Helper()
	for _, id := range database {
		if got := read(x.T, x.path(id)); got != text {
			x.Errorf("%s has %q, want %q", id, got, text)
		}
	}
}

func (x *twoVolumes) names(id string) (names []string) {
	all, err := x.List(id)
	x.check(err)
	for _, one := range all {
		names = append(names, one.Name)
	}
	return names
}

func (x *twoVolumes) restart() {
	k, _ := open(x.T, x.dir)
	x.Snapshots = k.Snapshots(x)
}

func (*twoVolumes) Writers(string) ([]string, error) { return []string{"db"}, nil }

func (x *twoVolumes) WhileFrozen(ctx context.Context, _ []string, work func(context.Context) error) (time.Duration, error) {
	x.freezes++
	x.write(strconv.Itoa(x.freezes))
	return 0, work(ctx)
}

func (x *twoVolumes) Stop(context.Context, string) error {
	if x.stopped != nil {
		x.stopped()
	}
	return nil
}

func (x *twoVolumes) snapshot(name string) {
	_, err := x.MakeTogether(x.Context(), database, host.Snapshot{Name: name}, nil)
	x.check(err)
}

func TestSnapshotsAreMadeAndRestoredTogether(t *testing.T) {
	x := newTwoVolumes(t)
	x.snapshot("a")
	x.write("later")
	asides, err := x.RestoreTogether(t.Context(), database, "a", nil)
	x.check(err)
	x.expect("1")
	_, err = x.RestoreTogether(t.Context(), []string{"wal-8", "data-7"}, asides[1].Name, nil)
	x.check(err)
	x.expect("later")

	x.check(os.RemoveAll(x.find("wal-8")))
	_, err = x.RestoreTogether(t.Context(), database, "a", nil)
	x.check(err)
	x.expect("1")
}

func TestSnapshotsOfOneNameAreNoSet(t *testing.T) {
	x := newTwoVolumes(t)
	for _, id := range database {
		_, err := x.Make(t.Context(), id, host.Snapshot{Name: "a"}, nil)
		x.check(err)
	}
	if _, err := x.RestoreTogether(t.Context(), database, "a", nil); !errors.Is(err, host.ErrNotPossible) {
		t.Errorf("error = %v, want a refusal", err)
	}
	x.expect("2")
}

func TestHalfOfAFormerSetIsRestoredOnlyAlone(t *testing.T) {
	x := newTwoVolumes(t)
	x.snapshot("a")
	x.write("later")
	if _, err := x.Restore(t.Context(), "data-7", "a", nil); !errors.Is(err, host.ErrNotPossible) {
		t.Errorf("error = %v, want a refusal", err)
	}
	x.expect("later")
	_, err := x.Restore(host.WithAlone(t.Context(), true), "data-7", "a", nil)
	x.check(err)
	if got := read(t, x.path("data-7")); got != "1" {
		t.Errorf("the data is %q after a restore by itself", got)
	}
}

func TestSetOfSnapshotsCutOff(t *testing.T) {
	for named, want := range [][]string{nil, {"a"}} {
		x := newTwoVolumes(t)
		x.snapshot("a")
		for _, id := range database[named:] {
			x.check(os.Rename(x.snapshotDir(id, "a"), filepath.Join(x.folder(id), newPrefix+"a")))
		}
		x.restart()
		for _, id := range database {
			if got := x.names(id); !slices.Equal(got, want) {
				t.Errorf("with %d named before the crash, %s has %v, want %v", named, id, got, want)
			}
		}
	}
}

func TestRestoreOfSetCutOff(t *testing.T) {
	for exchanged, want := range []string{"later", "1", "1"} {
		x := newTwoVolumes(t)
		x.snapshot("a")
		x.write("later")
		cut := map[string]string{}
		x.stopped = func() { // takes away what a kill would leave
			x.stopped = nil
			for i, id := range database {
				tmp, _ := filepath.Glob(filepath.Join(x.folder(id), swapPrefix+"*"))
				if i < exchanged {
					x.check(exchangeData(tmp[0], x.path(id)))
				}
				cut[filepath.Join(x.dir, id)] = tmp[0]
				x.check(os.Rename(tmp[0], filepath.Join(x.dir, id)))
			}
		}
		if _, err := x.RestoreTogether(t.Context(), database, "a", nil); err == nil {
			t.Fatal("it was not cut off")
		}
		for away, tmp := range cut {
			x.check(os.Rename(away, tmp))
		}
		x.restart()
		x.expect(want)
		for _, id := range database {
			if got := x.names(id); len(got) != 1+min(exchanged, 1) {
				t.Errorf("after %d exchanges, %s has the snapshots %v", exchanged, id, got)
			}
		}
	}
}

func TestScheduleKeepsWholeSets(t *testing.T) {
	x := newTwoVolumes(t)
	for range 3 {
		job := host.SnapshotJob{Data: "data-7", With: []string{"wal-8"}, Keep: 1, Due: true}
		if state := x.Reconcile(t.Context(), []host.SnapshotJob{job})[0]; state.Problem != "" {
			t.Fatal(state.Problem)
		}
	}
	kept := x.names("data-7")
	if len(kept) != 1 || !slices.Equal(x.names("wal-8"), kept) {
		t.Fatalf("kept %v and %v, want one set", kept, x.names("wal-8"))
	}
	x.write("later")
	_, err := x.RestoreTogether(t.Context(), database, kept[0], nil)
	x.check(err)
	x.expect("3")
}
