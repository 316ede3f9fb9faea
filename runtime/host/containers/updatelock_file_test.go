package containers

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

func open(t *testing.T, dir string, onChange func()) *updateLock {
	t.Helper()
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	l := newUpdateLock(fd, onChange)
	t.Cleanup(l.Close)
	return l
}

func beginWork(dir string) bool { return os.Mkdir(filepath.Join(dir, lockName), 0o700) == nil }
func endWork(dir string)        { _ = unix.Rmdir(filepath.Join(dir, lockName)) }

func TestLockIsTakenWhenItIsReleased(t *testing.T) {
	dir, changed := t.TempDir(), make(chan struct{}, 10)
	l := open(t, dir, func() { changed <- struct{}{} })
	beginWork(dir)
	if got := l.Set(byLeader, takeLock); got != v1.LockHeld {
		t.Fatalf("the lock is %q, want Held", got)
	}
	endWork(dir)
	for l.State() != v1.LockTaken {
		<-changed
	}
	l.Close()
	if beginWork(dir) || os.WriteFile(filepath.Join(dir, lockName), nil, 0o600) == nil {
		t.Error("the program gets a lock that the node has taken")
	}
	open(t, dir, func() {}).Set(byLeader, noClaim)
	if !beginWork(dir) {
		t.Error("a restarted node does not give the lock back")
	}
}

func TestRebootTakesAllLocksOrNone(t *testing.T) {
	till, batch := t.TempDir(), t.TempDir()
	locks := map[string]*updateLock{"till": open(t, till, func() {}), "batch": open(t, batch, func() {})}
	beginWork(batch)
	if held := takeAllLocks(byReboot, locks); !slices.Equal(held, []string{"batch"}) || !beginWork(till) {
		t.Fatalf("%q are held, want only the batch, and a till that sells", held)
	}
	endWork(till)
	endWork(batch)
	if held := takeAllLocks(byReboot, locks); len(held) > 0 || beginWork(till) || beginWork(batch) {
		t.Errorf("%q are held, want all taken", held)
	}
}

func TestUnopenedLockCountsAsHeld(t *testing.T) {
	if got := takeAllLocks(byReboot, map[string]*updateLock{"till": nil}); !slices.Equal(got, []string{"till"}) {
		t.Errorf("holders = %q, want the till", got)
	}
}
