//go:build e2e && linux

package blocks

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/reflink"
)

const page = 8 << 10 // as in PostgreSQL

var seeds = flag.Uint64("seeds", 1, "number of seeds of the property tests")

// restart gives a pair what a new process has.
func (p *pair) restart() {
	tracker := NewTracker(filepath.Join(filepath.Dir(p.tree.Dir), "tracker"), func() bool { return true })
	p.tree.Tracker, p.sender, p.replica.Memory = tracker, &Sender{}, &Memory{}
	p.t.Cleanup(func() {
		tracker.idle.mu.Lock()
		defer tracker.idle.mu.Unlock()
		tracker.idle.stop()
	})
}

// database changes files in all the ways that programs have, and knows what they should contain.
type database struct {
	*rand.Rand
	p     *pair
	files map[string][]byte
}

const tableSize = 8 * groupSize

func (d *database) change(times int) {
	for range times {
		name, other := fmt.Sprint(d.IntN(3)), fmt.Sprint(d.IntN(3))
		var err error
		switch n := d.IntN(600); {
		case d.files[name] == nil || n == 0:
			os.Remove(d.p.path(name))
			d.files[name] = noise(d.Uint64(), tableSize)
			err = os.WriteFile(d.p.path(name), d.files[name], 0o600)
		case n == 1 && d.files[other] != nil:
			d.files[name], d.files[other] = d.files[other], d.files[name]
			err = unix.Renameat2(unix.AT_FDCWD, d.p.path(name), unix.AT_FDCWD, d.p.path(other), unix.RENAME_EXCHANGE)
		default:
			d.files[name], err = d.write(d.p.path(name), d.files[name])
		}
		if err != nil {
			d.p.t.Error(err)
		}
	}
}

func (d *database) write(path string, content []byte) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	at, data := d.IntN(len(content)/page-2)*page, noise(d.Uint64(), page)
	switch d.IntN(24) {
	case 0:
		size := tableSize - d.IntN(groupSize)
		return append(content, make([]byte, groupSize)...)[:size], f.Truncate(int64(size))
	case 1:
		data = noise(d.Uint64(), d.IntN(5*Size))
		_, err = f.WriteAt(data, int64(len(content)))
		return append(content, data...), err
	case 2, 3:
		data = make([]byte, 3*page)
		mode := []uint32{unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE, unix.FALLOC_FL_ZERO_RANGE}[d.IntN(2)]
		err = unix.Fallocate(fd(f), mode, int64(at), int64(len(data)))
	case 4:
		mapped, failure := unix.Mmap(fd(f), int64(at), page, unix.PROT_WRITE, unix.MAP_SHARED)
		copy(mapped, data)
		err = errors.Join(failure, unix.Munmap(mapped))
	case 5, 6, 7:
		unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT)
		_, err = f.WriteAt(data, int64(at)) // Go aligns an allocation of this size
	case 8, 9:
		at, data = at+d.IntN(page), data[:d.IntN(page)]
		fallthrough
	default:
		_, err = f.WriteAt(data, int64(at))
	}
	copy(content[at:], data)
	return content, err
}

// check fails if the captures have changed the source.
func (d *database) check() {
	for name, want := range d.files {
		if got, err := os.ReadFile(d.p.path(name)); err != nil || !bytes.Equal(got, want) {
			d.p.t.Fatalf("file %s is not as it was written (%v)", name, err)
		}
	}
}

// fuse is a context that calls blow at one of the many points at which a capture looks at it.
type fuse struct {
	context.Context
	left atomic.Int64
	blow func()
}

func (f *fuse) Err() error {
	if f.left.Add(-1) == 0 {
		f.blow()
	}
	return f.Context.Err()
}

func TestTrackedCopiesEqualTheirSource(t *testing.T) {
	defer func(n int, d time.Duration) { maxFragments, writeTime = n, d }(maxFragments, writeTime)
	maxFragments, writeTime = 8, time.Hour // each round with a writer freezes it, also on a slow machine
	spillAll(t)
	for _, kind := range []string{"xfs", "btrfs"} {
		for seed := range *seeds {
			t.Run(fmt.Sprint(kind, "-", seed), func(t *testing.T) { trackedRounds(newDisk(t, kind, "rw", 1<<30), kind, seed) })
		}
	}
}

// trackedRounds makes rounds for two replicas that share a tracker, and lets some of them fail.
func trackedRounds(disk disk, kind string, seed uint64) {
	t := disk.t
	standby, backup := newPair(t, disk.dir, memoryDir(t)), newPair(t, disk.dir, memoryDir(t))
	d := &database{rand.New(rand.NewPCG(seed, 0)), standby, map[string][]byte{}}
	draw, cheap := rand.New(rand.NewPCG(seed, 1)), 0
	standby.restart()
	for range 60 {
		d.change(20)
		p := []*pair{standby, standby, backup}[draw.IntN(3)]
		ctx, cancel := context.WithCancel(t.Context())
		accident := &fuse{Context: ctx, blow: func() {}}
		accident.left.Store(1 + draw.Int64N(400))
		fault := draw.IntN(16)
		powerCut := fault < 2 && kind == "xfs"
		p.cutAt = 0
		switch {
		case powerCut:
			check(t, mirror.Sync(disk.dir))
			accident.blow = func() { disk.shutDown(fault == 0) }
		case fault < 4:
			accident.blow = cancel
		case fault == 4:
			p.cutAt = 5 * Size
		case fault == 5 && draw.IntN(3) == 0:
			accident.blow = func() { os.RemoveAll(standby.tree.Tracker.dir) }
		}
		r, want, err := d.round(accident, p, !powerCut && draw.IntN(4) > 0)
		cancel()
		if err != nil && fault > 4 {
			t.Fatal(err)
		}
		if err == nil {
			p.wantCopy(want)
			cheap += int(bit(r.Read < tableSize))
		}
		if powerCut {
			disk.remount()
		}
		if fault < 3 || fault == 6 {
			standby.restart()
		}
		d.check()
	}
	if t.Logf("%d rounds have read no file whole", cheap); cheap == 0 {
		t.Fail()
	}
}

// round makes a round, and returns the description of the tree that the copy should equal.
func (d *database) round(ctx context.Context, p *pair, busy bool) (r Round, want string, err error) {
	tree := d.p.tree
	want = describeTree(p.t, tree.Dir)
	if busy {
		tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
			return p.freeze(ctx, func(ctx context.Context) error {
				d.change(3)
				defer d.change(3)
				want = describeTree(p.t, tree.Dir)
				return work(ctx)
			})
		}
		left := 20
		defer p.keepWriting(func() { d.change(min(left, 1)); left-- })()
	}
	r, err = p.roundFrom(func(_ context.Context, o Options) (Result, error) {
		o.MaxPause = time.Minute
		return tree.Capture(ctx, o)
	})
	return r, want, err
}

func TestRoundsReadWhatHasChanged(t *testing.T) {
	const size, updates = 2 * largeFile, 40
	d, random := newDisk(t, "xfs", "rw", 1<<30), rand.New(rand.NewPCG(1, 1))
	p := newPair(t, d.dir, memoryDir(t))
	p.restart()
	check(t, errors.Join(writeAt(p.path("table"), noise(1, size), 0), mirror.Sync(d.dir)))
	free := freeSpace(d.dir)
	p.sync()
	p.tree.Freeze = p.freeze
	table, err := os.OpenFile(p.path("table"), os.O_RDWR, 0)
	check(t, err)
	defer table.Close()
	for i := range 40 {
		for range updates {
			table.WriteAt(noise(random.Uint64(), page), random.Int64N(size/page)*page)
		}
		if i%10 == 9 {
			p.restart()
		}
		if r, err := p.round(); err != nil || r.Read > 3*updates*page+groupSize { // and a group for the scrub
			t.Fatalf("round %d: %+v, %v, want little more read than %d pages", i, r, err, updates)
		}
	}
	p.wantCopy(describeTree(t, p.tree.Dir))
	if layout, err := reflink.LayoutOf(fd(table), size); err != nil || len(layout) > 2*maxFragments {
		t.Errorf("the file has %d extents, %v, want about %d", len(layout), err, maxFragments)
	}
	if taken := free - freeSpace(d.dir); taken > size/8 {
		t.Errorf("tracking takes %d MiB", taken>>20)
	}
}

func TestCopiesLeaveThePageCacheAlone(t *testing.T) {
	const size = 8 * maxUnwritten
	d := newDisk(t, "ext4", "rw", 4*size)
	p := newPair(t, d.dir, d.dir)
	check(t, writeAt(p.path("table"), noise(1, size), 0))
	d.remount()
	check(t, writeAt(p.path("table"), noise(2, groupSize), 0))
	_, err := p.round()
	check(t, err)
	for dir, limit := range map[string]int{p.tree.Dir: groupSize, p.replica.Dir: 2 * maxUnwritten} {
		f, err := os.Open(filepath.Join(dir, "table"))
		check(t, err)
		cached := bytes.Count(cachedPages(f, 0, size), []byte{1}) * os.Getpagesize()
		if f.Close(); cached > 2*limit {
			t.Errorf("%d KiB of %s are cached, want about %d", cached>>10, f.Name(), limit>>10)
		}
	}
}
