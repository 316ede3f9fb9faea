package updatelock

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

func open(t *testing.T, dir string, onChange func()) *Lock {
	t.Helper()
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	l := New(fd, onChange)
	t.Cleanup(l.Close)
	return l
}

func beginWork(dir string) bool { return os.Mkdir(filepath.Join(dir, name), 0o700) == nil }
func endWork(dir string)        { _ = unix.Rmdir(filepath.Join(dir, name)) }

func TestLockIsTakenWhenItIsReleased(t *testing.T) {
	dir, changed := t.TempDir(), make(chan struct{}, 10)
	l := open(t, dir, func() { changed <- struct{}{} })
	beginWork(dir)
	if got := l.Set(Leader, Take); got != v1.LockHeld {
		t.Fatalf("the lock is %q, want Held", got)
	}
	endWork(dir)
	for l.State() != v1.LockTaken {
		<-changed
	}
	l.Close()
	if beginWork(dir) || os.WriteFile(filepath.Join(dir, name), nil, 0o600) == nil {
		t.Error("the program gets a lock that the node has taken")
	}
	open(t, dir, func() {}).Set(Leader, None)
	if !beginWork(dir) {
		t.Error("a restarted node does not give the lock back")
	}
}

func TestRebootTakesAllLocksOrNone(t *testing.T) {
	till, batch := t.TempDir(), t.TempDir()
	locks := map[string]*Lock{"till": open(t, till, func() {}), "batch": open(t, batch, func() {})}
	beginWork(batch)
	if held := TakeAll(Reboot, locks); !slices.Equal(held, []string{"batch"}) || !beginWork(till) {
		t.Fatalf("%q are held, want only the batch, and a till that sells", held)
	}
	endWork(till)
	endWork(batch)
	if held := TakeAll(Reboot, locks); len(held) > 0 || beginWork(till) || beginWork(batch) {
		t.Errorf("%q are held, want all taken", held)
	}
}

func TestUnopenedLockCountsAsHeld(t *testing.T) {
	if got := TakeAll(Reboot, map[string]*Lock{"till": nil}); !slices.Equal(got, []string{"till"}) {
		t.Errorf("holders = %q, want the till", got)
	}
}
