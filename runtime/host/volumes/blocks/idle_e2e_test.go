//go:build e2e && linux

package blocks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// watchedPair returns a pair whose files are idle as soon as they are settled.
func watchedPair(t *testing.T, kind string) (*pair, disk) {
	watched, idle, write := minWatched, minIdle, writeTime
	t.Cleanup(func() { minWatched, minIdle, writeTime = watched, idle, write })
	minWatched, minIdle, writeTime = 0, 0, clockTick
	d := newDisk(t, kind, "rw", 320<<20)
	p := newPair(t, d.dir, memoryDir(t))
	p.restart()
	p.tree.Freeze = p.freeze
	return p, d
}

// settle makes rounds until the index stays as it is, and returns how many entries one more round looks at.
func (p *pair) settle() (visited int) {
	for same := 0; same < 2; {
		_, err := p.roundFrom(func(ctx context.Context, o Options) (Result, error) {
			r, err := p.tree.Capture(ctx, o)
			same, visited = same+int(bit(r.Index == o.Base)), r.visited
			return r, err
		})
		check(p.t, err)
	}
	return visited
}

func TestIdleFilesHideNoChange(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			p, _ := watchedPair(t, kind)
			for seed := range *seeds {
				s := p.scrambler(seed, 3*Size)
				s.change(100)
				for range 30 {
					p.settle()
					s.change(6)
					p.sync()
				}
			}
		})
	}
}

func TestIdleFilesAreSkipped(t *testing.T) {
	p, d := watchedPair(t, "ext4")
	for i := range 20 {
		check(t, writeAt(p.path(fmt.Sprint(i)), noise(1, page), 0))
	}
	mapFile := func() []byte {
		f, err := os.OpenFile(p.path("0"), os.O_RDWR, 0)
		check(t, err)
		defer f.Close()
		mapped, err := unix.Mmap(fd(f), 0, page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		check(t, err)
		return mapped
	}
	var mapped []byte
	outside := d.dir + "/link"
	for _, c := range []struct {
		name    string
		visited int // before it
		change  func() error
	}{
		{"a new mapping", 1, func() error { mapped = mapFile(); mapped[0]++; return nil }},
		{"an old mapping", 2, func() error { mapped[0]++; return unix.Munmap(mapped) }},
		{"a truncation by name", 1, func() error { return os.Truncate(p.path("1"), 5) }},
		{"an attribute", 1, func() error { return os.Chmod(p.path("2"), 0o400) }},
		{"a replacement", 1, func() error { return os.Rename(p.path("1"), p.path("3")) }},
		{"a passing link", 1, func() error {
			return errors.Join(os.Link(p.path("4"), outside), writeAt(outside, []byte("x"), 0), os.Remove(outside))
		}},
		{"a new mount", 1, func() error { d.remount(); return writeAt(p.path("5"), []byte("x"), 0) }},
	} {
		if visited := p.settle(); visited != c.visited {
			t.Errorf("before %s, a round looks at %d entries, want %d", c.name, visited, c.visited)
		}
		t.Log(c.name)
		check(t, c.change())
		p.sync()
	}
}

// BenchmarkIdleFiles makes rounds of one busy file beside 100,000 idle ones.
func BenchmarkIdleFiles(b *testing.B) {
	defer func(d time.Duration) { minIdle = d }(minIdle)
	minIdle = 0
	d := newDisk(b, "xfs", "rw", 2<<30)
	p := newPair(b, d.dir, d.dir)
	p.restart()
	for i := range 100_000 {
		dir := p.path(fmt.Sprint(i / 1000))
		check(b, errors.Join(os.MkdirAll(dir, 0o700), writeAt(fmt.Sprint(dir, "/", i), []byte("idle"), 0)))
	}
	p.settle()
	p.tree.Freeze = p.freeze
	p.settle()
	before, pause := cpuTime(), time.Duration(0)
	for i := uint64(0); b.Loop(); i++ {
		check(b, writeAt(p.path("busy"), noise(i, page), 0))
		r, err := p.round()
		check(b, err)
		pause += r.Pause
	}
	b.ReportMetric((cpuTime()-before).Seconds()*1000/float64(b.N), "cpu-ms")
	b.ReportMetric(pause.Seconds()*1000/float64(b.N), "pause-ms")
}
