//go:build e2e && linux

package blocks

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/reflink"
)

var agedMiB = flag.Int64("aged-mib", 512, "size of the tables of BenchmarkAgeing")

// BenchmarkAgeing makes the rounds of a standby back to back, and reports their cost before and afterwards.
// Run it with -benchtime 5000x.
func BenchmarkAgeing(b *testing.B) {
	size := *agedMiB << 20
	here, there := newDisk(b, "xfs", "rw", size*3/2+1<<30), newDisk(b, "xfs", "rw", size*3/2+1<<30)
	d := &trickle{pair: newPair(b, here.dir, there.dir), random: rand.New(rand.NewPCG(1, 1)), size: size}
	for at := int64(0); at < size; at += tableSegment {
		d.tables = append(d.tables, d.create(fmt.Sprint("table-", len(d.tables)), min(size-at, tableSegment)))
	}
	d.log = d.create("log-0", logSegment)
	d.restart()
	d.copy()
	d.tree.Freeze = d.freeze
	d.report("new")
	var pauses []time.Duration
	for b.Loop() {
		d.update()
		pauses = append(pauses, d.copy().Pause)
	}
	slices.Sort(pauses)
	b.Logf("pauses: median %v, 99th percentile %v, longest %v", pauses[len(pauses)/2], pauses[len(pauses)*99/100], slices.Max(pauses))
	d.report("aged")
	d.restart()
	d.report("after a restart")
	here.run("diff", "--recursive", d.tree.Dir, d.replica.Dir)
}

const (
	tableSegment, logSegment = 1 << 30, 16 << 20
	updatesPerRound          = 40
)

// trickle writes as PostgreSQL does with four scattered updates a second and a round every 10 s.
type trickle struct {
	*pair
	random       *rand.Rand
	tables       []*os.File
	log          *os.File
	size, logged int64
}

func (d *trickle) create(name string, size int64) *os.File {
	f, err := os.Create(d.path(name))
	check(d.t, err)
	d.t.Cleanup(func() { f.Close() })
	for data := noise(1, 1<<20); size > 0; size -= int64(len(data)) {
		_, err := f.Write(data)
		check(d.t, err)
	}
	return f
}

func (d *trickle) update() {
	for range updatesPerRound {
		at, data := d.random.Int64N(d.size/page)*page, noise(d.random.Uint64(), page)
		_, logErr := d.log.WriteAt(data, d.logged%logSegment)
		_, err := d.tables[at/tableSegment].WriteAt(data, at%tableSegment)
		check(d.t, errors.Join(logErr, err))
		if d.logged += page; d.logged%logSegment == 0 {
			next := d.logged / logSegment
			check(d.t, os.Rename(d.path(fmt.Sprint("log-", next-1)), d.path(fmt.Sprint("log-", next))))
		}
	}
}

func (d *trickle) copy() Round {
	r, err := d.round()
	check(d.t, err)
	return r
}

// report measures the rounds of one segment of the log. None of them finds data in the page cache.
func (d *trickle) report(stage string) {
	const changed = 2 * updatesPerRound * page
	const rounds = logSegment / (updatesPerRound * page)
	var times, pauses []time.Duration
	var cpu time.Duration
	var read, mostRead int64
	for range rounds {
		d.update()
		check(d.t, mirror.Sync(d.tree.Dir))
		for _, f := range append(d.tables, d.log) {
			check(d.t, unix.Fadvise(fd(f), 0, 0, unix.FADV_DONTNEED))
		}
		began, cpuBefore, before := time.Now(), cpuTime(), d.readFromDevice()
		pauses = append(pauses, d.copy().Pause)
		times, cpu = append(times, time.Since(began)), cpu+cpuTime()-cpuBefore
		n := d.readFromDevice() - before
		read, mostRead = read+n, max(mostRead, n)
	}
	extents := 0
	for _, f := range d.tables {
		layout, err := reflink.LayoutOf(fd(f), math.MaxInt32)
		check(d.t, err)
		extents += len(layout)
	}
	slices.Sort(times)
	d.t.Logf("%s: %d extents; a round takes %v (%v of CPU time), pauses at most %v, and reads %.1f MB, at most %.1f",
		stage, extents, times[rounds/2], cpu/rounds, slices.Max(pauses), float64(read)/rounds/1e6, float64(mostRead)/1e6)
	if limit := int64(10*changed + 16e6); mostRead > limit {
		d.t.Errorf("%s: a round has read %d bytes, want at most %d", stage, mostRead, limit)
	}
}

func (d *trickle) readFromDevice() int64 {
	var st unix.Stat_t
	check(d.t, unix.Stat(d.tree.Dir, &st))
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	check(d.t, err)
	var requests, merges, sectors int64
	_, err = fmt.Sscan(string(text), &requests, &merges, &sectors)
	check(d.t, err)
	return sectors * 512
}
