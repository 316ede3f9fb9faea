package volumes

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/unfinished"
)

// interruptedRestore leaves the directory of a restore in a root.
func interruptedRestore(t *testing.T, root, id string) (dir string) {
	t.Helper()
	dir = filepath.Join(root, unfinished.Prefix+id)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestInterruptedRestoreGoesWithItsVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := Open(t.TempDir(), logr.Discard())
		db, other := interruptedRestore(t, k.env.dir, "restore.db-1"), interruptedRestore(t, k.env.dir, "restore.new-1")
		for _, view := range [][]host.Volume{{{Name: "db", UID: 7}}, {{Name: "db", UID: 7}}, nil} {
			k.ReconcileVolumes(t.Context(), view)
			synctest.Wait()
			if mayExist(db) != (view != nil) || !mayExist(other) {
				t.Errorf("with %d volumes: the restore of db stays: %t, that of a new volume: %t", len(view), mayExist(db), mayExist(other))
			}
		}
	})
}

func TestStandbyDropsItsInterruptedRestore(t *testing.T) {
	t.Parallel()
	n1, n2, l := pairOf(t, 0)
	dir := interruptedRestore(t, n2.dir, "restore.db-1")
	l.turn++
	n1.await(n1.view(l, 0, ""), isMade)
	n2.stop()
	n2.start()
	n2.await(n2.view(l, 0, host.MoveFollow), isOnTime)
	if mayExist(dir) {
		t.Error("the restore stays although the volume has its data on another node")
	}
}

func TestRestoreSparesItsOwnAndRunningOnes(t *testing.T) {
	k, _ := open(t, t.TempDir())
	want := map[string]bool{"restore.idle-1": false, "restore.db-1": true, "restore.running-1": true, "site": true}
	for id := range want {
		interruptedRestore(t, k.env.dir, id)
	}
	running, err := unfinished.Lock(filepath.Join(k.env.dir, unfinished.Prefix+"restore.running-1"))
	if err != nil {
		t.Fatal(err)
	}
	defer running.Close()
	if room, err := k.Snapshots(noTasks{}).RoomFor("db-7", 1<<60, false); err != nil || room.Shortage == "" {
		t.Fatalf("room = %+v, %v; want a shortage", room, err)
	}
	for id, stays := range want {
		if mayExist(filepath.Join(k.env.dir, unfinished.Prefix+id)) != stays {
			t.Errorf("%s stays: %t, want %t", id, !stays, stays)
		}
	}
}
