//go:build e2e

package reserve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// fullDisk returns a complete reserve of 16 MiB on a full disk, and a function that takes whatever is free there.
func fullDisk(t *testing.T) (r *Reserve, take func()) {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=256m"); err != nil {
		t.Skipf("needs root to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	r = In(dir)
	if err := r.Fill(); err != nil {
		t.Fatal(err)
	}
	take = func() {
		ballast := filepath.Join(dir, "ballast")
		if err := allocate(ballast, os.O_CREATE, 0, allocated(ballast)+look(dir).free.bytes, nil); err != nil {
			t.Fatal(err)
		}
	}
	take()
	return r, take
}

func TestEachPurposeLeavesRoomForTheNext(t *testing.T) {
	r, take := fullDisk(t)
	for r.Give() {
		take()
	}
	if got := allocated(r.file()); got != 8<<20 {
		t.Errorf("gifts have left %d bytes, want 8 MiB", got)
	}
	for p, want := range []int64{Routine: 8 << 20, Repair: 2 << 20, Store: 0} {
		for l := r.Borrow(Purpose(p), step); l != nil; l = r.Borrow(Purpose(p), step) {
			l.Free(step)
			take()
			l.End()
		}
		if got := allocated(r.file()); got != want {
			t.Errorf("purpose %d has left %d bytes, want %d", p, got, want)
		}
	}
}

func TestLoanIsRepaidBeforeTheThaw(t *testing.T) {
	for name, freezeErr := range map[string]error{"frozen": nil, "no freezer": errors.ErrUnsupported} {
		t.Run(name, func(t *testing.T) {
			r, take := fullDisk(t)
			r.Give()
			take()
			var freeAtThaw int64
			r.Freeze = func(ctx context.Context, work func(context.Context) error) error {
				if freezeErr != nil {
					return freezeErr
				}
				defer func() { freeAtThaw = look(r.dir).free.bytes }()
				return work(ctx)
			}
			l := r.Borrow(Repair, step)
			l.Free(step)
			file := filepath.Join(r.dir, "file")
			if err := errors.Join(os.WriteFile(file, []byte("x"), 0o600), os.Remove(file)); err != nil {
				t.Error(err)
			}
			l.End()
			if got := allocated(r.file()); got != 8<<20 || freeAtThaw != 0 {
				t.Errorf("the reserve has %d bytes, and %d were free at the thaw; want 8 MiB and 0", got, freeAtThaw)
			}
		})
	}
}
