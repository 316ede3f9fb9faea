package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

func open(t *testing.T, dir string) (*Store, chan struct{}) {
	t.Helper()
	poked := make(chan struct{}, 100)
	k := Open(dir, logr.Discard())
	k.OnChange(func() { poked <- struct{}{} })
	return k, poked
}

func write(text string) func(string) error {
	return func(dir string) error { return os.WriteFile(filepath.Join(dir, "a"), []byte(text), 0o600) }
}

func read(t *testing.T, dir string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "a"))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// until waits for a state of a volume, and checks it whenever the store reports a change.
func until(t *testing.T, k *Store, poked chan struct{}, v host.Volume, done func(host.VolumeState) bool) host.VolumeState {
	t.Helper()
	for {
		if s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]; done(s) {
			return s
		}
		select {
		case <-poked:
		case <-time.After(20 * time.Second):
			t.Fatalf("%+v", k.ReconcileVolumes(t.Context(), []host.Volume{v}))
		}
	}
}

func TestFilledOnce(t *testing.T) {
	dir := t.TempDir()
	k, _ := open(t, dir)
	v := host.Volume{Name: "db", UID: 7}
	if s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]; s.Made || s.Problem != "" {
		t.Errorf("a new volume: %+v", s)
	}
	if _, err := k.Provide(v, func(d string) error { return errors.Join(write("half")(d), errors.New("cut off")) }); err == nil {
		t.Error("a volume that could not be filled is there")
	}
	// As left by a kill.
	if err := os.MkdirAll(filepath.Join(dir, Folder, newPrefix+"db-7", contentDir, "half"), 0o700); err != nil {
		t.Fatal(err)
	}
	at, err := k.Provide(v, write("image"))
	if err != nil || read(t, at) != "image" {
		t.Fatal(at, err)
	}
	if left, _ := os.ReadDir(at); len(left) != 1 {
		t.Errorf("there is more than the image has: %v", left)
	}
	if err := write("rows")(at); err != nil {
		t.Fatal(err)
	}
	k, poked := open(t, dir)
	if at, err = k.Provide(v, write("image")); err != nil || read(t, at) != "rows" {
		t.Errorf("the next task finds %q, %v", read(t, at), err)
	}
	s := until(t, k, poked, v, func(s host.VolumeState) bool { return s.Measured })
	if !s.Made || s.Used < 4096 || s.Free <= 0 || s.Path != at {
		t.Errorf("%+v", s)
	}
}

// TestLost: data that has disappeared is reported, and never created again.
func TestLost(t *testing.T) {
	for name, c := range map[string]struct {
		made  bool
		spoil func(string) error
		want  string
	}{
		"missing":          {true, os.RemoveAll, "is missing"},
		"emptied":          {false, func(d string) error { return errors.Join(os.RemoveAll(d), os.Mkdir(d, 0o700)) }, "has no volume.json"},
		"without its data": {false, func(d string) error { return os.RemoveAll(filepath.Join(d, contentDir)) }, "has no data"},
		"all of them":      {true, func(d string) error { return os.RemoveAll(filepath.Dir(d)) }, "is missing"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			k, _ := open(t, dir)
			v := host.Volume{Name: "db", UID: 7}
			if _, err := k.Provide(v, write("rows")); err != nil {
				t.Fatal(err)
			}
			if err := c.spoil(filepath.Join(dir, Folder, "db-7")); err != nil {
				t.Fatal(err)
			}
			again, _ := open(t, dir)
			for _, k := range []*Store{k, again} {
				v.Made = v.Made || c.made && k == again
				_, err := k.Provide(v, write("image"))
				s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]
				if !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), c.want) || s.Made || !strings.Contains(s.Problem, c.want) {
					t.Errorf("%v; %+v", err, s)
				}
			}
		})
	}
}

// TestLossIsAnnounced: a task that misses its data has the state of the volume reported at once.
func TestLossIsAnnounced(t *testing.T) {
	k, poked := open(t, t.TempDir())
	if _, err := k.Provide(host.Volume{Name: "db", UID: 7, Made: true}, write("image")); !errors.Is(err, ErrLost) || len(poked) == 0 {
		t.Errorf("%v, after %d notifications", err, len(poked))
	}
}

func TestEnds(t *testing.T) {
	dir := t.TempDir()
	k, poked := open(t, dir)
	v := host.Volume{Name: "db", UID: 7}
	if _, err := k.Provide(v, write("rows")); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Provide(host.Volume{Name: "new", UID: 9, Adopt: "db-7"}, write("image")); err == nil || !strings.Contains(err.Error(), "available: none") {
		t.Errorf("data in use was adopted: %v", err)
	}
	v.Ends = host.KeepData
	ended := func(s host.VolumeState) bool { return s.Ended }
	if s := until(t, k, poked, v, ended); s.Kept != filepath.Join(dir, Folder, keptDir, "db-7") {
		t.Errorf("%+v", s)
	}
	if s := until(t, k, poked, host.Volume{Name: "never", UID: 8, Ends: host.KeepData}, ended); s.Kept != "" {
		t.Errorf("%+v", s)
	}
	next := host.Volume{Name: "new", UID: 9, Adopt: "db-7"}
	at, err := k.Provide(next, write("image"))
	if err != nil || read(t, at) != "rows" {
		t.Fatalf("adopted %q, %v", at, err)
	}
	if held := DataDirs(dir); len(held) != 1 || held[0] != filepath.Dir(at) {
		t.Errorf("held: %v", held)
	}
	next.Ends = host.RemoveData
	if s := until(t, k, poked, next, ended); s.Kept != "" {
		t.Errorf("%+v", s)
	}
	if held := DataDirs(dir); len(held) != 0 {
		t.Errorf("left: %v", held)
	}
}

// TestEarlierData: after a recovery a volume may have been created again from its manifest: the earlier data is neither ignored nor lost.
func TestEarlierData(t *testing.T) {
	dir := t.TempDir()
	k, _ := open(t, dir)
	for _, v := range []host.Volume{{Name: "db", UID: 7}, {Name: "db-1", UID: 8}} {
		if _, err := k.Provide(v, write(v.Name)); err != nil {
			t.Fatal(err)
		}
	}
	v := host.Volume{Name: "db", UID: 9}
	_, err := k.Provide(v, write("image"))
	s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]
	if err == nil || !strings.Contains(err.Error(), "adopt db db-7") || !strings.Contains(s.Problem, "adopt db db-7") || s.Made {
		t.Errorf("%v; %+v", err, s)
	}
	v.Adopt = "db-1-8"
	if _, err := k.Provide(v, write("image")); err == nil || !strings.Contains(err.Error(), "available: db-7") {
		t.Errorf("it took the data of another volume: %v", err)
	}
	v.Adopt = "db-7"
	if at, err := k.Provide(v, write("image")); err != nil || read(t, at) != "db" {
		t.Errorf("adopted %q, %v", at, err)
	}
	if s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]; !s.Made || s.Problem != "" {
		t.Errorf("%+v", s)
	}
}

// TestLostAndNamed: a backup may have a volume that was deleted after it, and created again.
func TestLostAndNamed(t *testing.T) {
	k, poked := open(t, t.TempDir())
	v, next := host.Volume{Name: "db", UID: 7}, host.Volume{Name: "db", UID: 9}
	if _, err := k.Provide(v, write("old")); err != nil {
		t.Fatal(err)
	}
	v.Ends = host.KeepData
	until(t, k, poked, v, func(s host.VolumeState) bool { return s.Ended })
	if err := k.custodian.run(t.Context(), custody.Recreate, next, write("new")).Err; err != nil {
		t.Fatal(err)
	}
	v.Ends, v.Made = "", true
	if _, err := k.Provide(v, write("image")); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), "has db-9, db-7 of volumes with this name") {
		t.Errorf("%v", err)
	}
}

// TestOwnDisk: if the data has a disk of its own, it is missed when that is not mounted, though the mark is on another one.
func TestOwnDisk(t *testing.T) {
	disk, err := os.MkdirTemp("/dev/shm", "warren-volumes-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(disk) })
	dir := t.TempDir()
	if a, b := device(t, dir), device(t, disk); a == b {
		t.Skip("there is only one file system")
	}
	k, _ := open(t, dir)
	v := host.Volume{Name: "db", UID: 7}
	at, err := k.Provide(v, write("image"))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.RemoveAll(at), os.Symlink(disk, at), write("rows")(at)); err != nil {
		t.Fatal(err)
	}
	if s := k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]; !s.Made {
		t.Fatalf("%+v", s)
	}
	if err := errors.Join(os.Remove(at), os.Mkdir(at, 0o700)); err != nil { // like after a boot
		t.Fatal(err)
	}
	k, poked := open(t, dir)
	if _, err := k.Provide(v, write("image")); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), at+" was a disk of its own") {
		t.Errorf("%v", err)
	}
	// Retained data is checked in the same way.
	v.Ends = host.KeepData
	until(t, k, poked, v, func(s host.VolumeState) bool { return s.Ended })
	next := host.Volume{Name: "db", UID: 9, Adopt: "db-7"}
	if _, err := k.Provide(next, write("image")); !errors.Is(err, ErrLost) {
		t.Errorf("%v", err)
	}
	kept := filepath.Join(dir, Folder, keptDir, "db-7", contentDir)
	if err := errors.Join(os.Remove(kept), os.Symlink(disk, kept)); err != nil {
		t.Fatal(err)
	}
	if at, err := k.Provide(next, write("image")); err != nil || read(t, at) != "rows" {
		t.Errorf("%q, %v", at, err)
	}
}

func device(t *testing.T, path string) uint64 {
	t.Helper()
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		t.Fatal(err)
	}
	return s.Dev
}

// TestCutOffFill: what an interrupted fill has left is removed with the volume.
func TestCutOffFill(t *testing.T) {
	for _, end := range []host.ReclaimPolicy{host.KeepData, host.RemoveData} {
		dir := t.TempDir()
		half := filepath.Join(dir, Folder, newPrefix+"db-7")
		if err := os.MkdirAll(filepath.Join(half, contentDir), 0o700); err != nil {
			t.Fatal(err)
		}
		k, poked := open(t, dir)
		until(t, k, poked, host.Volume{Name: "db", UID: 7, Ends: end}, func(s host.VolumeState) bool { return s.Ended })
		if _, err := os.Stat(half); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: %v", end, err)
		}
	}
}

// TestHeldAreVolumes: the folder may be a disk of its own, with other directories.
func TestHeldAreVolumes(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"lost+found", "db", "db-x", "-7", "db-7", "my.db-1-8"} {
		if err := os.MkdirAll(filepath.Join(dir, Folder, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if got := DataDirs(dir); len(got) != 2 || filepath.Base(got[0]) != "db-7" || filepath.Base(got[1]) != "my.db-1-8" {
		t.Errorf("%v", got)
	}
}
