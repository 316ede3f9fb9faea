//go:build e2e && linux

package blocks

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// busyTable is a large file on XFS with a replica.
type busyTable struct {
	*pair
	random *rand.Rand
	file   *os.File
	pause  time.Duration // what each freeze reports
}

const busyUpdates = largeFile / Size / 2

func newBusyTable(t *testing.T) *busyTable {
	d := newDisk(t, "xfs", "rw", 1<<30)
	b := &busyTable{pair: newPair(t, d.dir, memoryDir(t)), random: rand.New(rand.NewPCG(1, 1))}
	b.restart()
	// Page by page, like a database. One large write is cached in large folios, which a refill drops as a whole.
	for at := int64(0); at < largeFile; at += page {
		check(t, writeAt(b.path("table"), noise(uint64(at), page), at))
	}
	check(t, mirror.Sync(d.dir))
	b.sync()
	var err error
	b.file, err = os.OpenFile(b.path("table"), os.O_RDWR, 0)
	check(t, err)
	t.Cleanup(func() { b.file.Close() })
	b.tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		b.update(3)
		return b.pause, work(ctx)
	}
	return b
}

func (b *busyTable) update(pages int) {
	for range pages {
		_, err := b.file.WriteAt(noise(b.random.Uint64(), page), b.random.Int64N(largeFile/page)*page)
		check(b.t, err)
	}
}

// wantAfterRound makes a round after some updates, and checks the copy and whether the file has a baseline.
func (b *busyTable) wantAfterRound(updates int, wantBaseline bool) Round {
	b.t.Helper()
	b.update(updates)
	r := b.sync()
	if has := len(b.tree.Tracker.baselines) > 0; has != wantBaseline {
		b.t.Fatalf("after %d updates: has a baseline = %t, want %t", updates, has, wantBaseline)
	}
	return r
}

func TestHotFileHasNoBaseline(t *testing.T) {
	b := newBusyTable(t)
	b.wantAfterRound(5, true)
	b.wantAfterRound(busyUpdates, false)
	b.wantAfterRound(busyUpdates, false)
	for range calmRounds {
		b.wantAfterRound(5, false)
	}
	b.wantAfterRound(5, true)
	if r := b.wantAfterRound(5, true); r.Read > largeFile/8 {
		t.Errorf("a calm round has read %d KiB", r.Read>>10)
	}
}

func TestLongPauseEndsHotFiles(t *testing.T) {
	b := newBusyTable(t)
	b.wantAfterRound(busyUpdates, false)
	b.pause = 2 * maxHotPause
	b.wantAfterRound(busyUpdates, false)
	b.pause = 0
	b.wantAfterRound(busyUpdates, true)
	b.wantAfterRound(busyUpdates, true)
}

func TestUncachedFileIsNotHot(t *testing.T) {
	b := newBusyTable(t)
	b.wantAfterRound(busyUpdates, false)
	check(t, errors.Join(b.file.Sync(), unix.Fadvise(fd(b.file), 0, 0, unix.FADV_DONTNEED)))
	b.wantAfterRound(busyUpdates, true)
}

// TestBackupClonesAHotFile: most of such a file changes during an upload, and a pause would have to hold all that back.
func TestBackupClonesAHotFile(t *testing.T) {
	b := newBusyTable(t)
	b.wantAfterRound(busyUpdates, false)
	backup, spooled := b.tree, int64(0)
	backup.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		b.update(busyUpdates)
		return 0, work(ctx)
	}
	backup.Reserve = func(n int64) error {
		spooled += n
		return nil
	}
	_, err := backup.Capture(t.Context(), Options{Sink: func(block Block) error {
		if block.Number == 0 {
			b.update(1)
		}
		return nil
	}})
	check(t, err)
	if spooled > 0 {
		t.Errorf("the pause has written %d KiB to the disk", spooled>>10)
	}
	b.wantAfterRound(busyUpdates, false)
}
