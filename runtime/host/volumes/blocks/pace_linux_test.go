package blocks

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestCopyYieldsOnlyToOthers(t *testing.T) {
	const request = 25 * time.Millisecond
	for name, c := range map[string]struct {
		requests    int
		isBusy      bool
		network     time.Duration // for each request
		least, most float64       // by which the copy is slower
	}{
		"idle disk":    {1000, false, 0, 1, 1.06},
		"busy disk":    {1000, true, 0, 1.9, 2},
		"short round":  {40, true, 0, 1, 1},
		"slow network": {1000, true, request, 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newPacer(true), time.Now()
			p.traffic = func() string { return map[bool]string{true: time.Now().String()}[c.isBusy] }
			for range c.requests {
				p.do(func() error { <-time.After(request); return nil })
				<-time.After(c.network)
			}
			if got := float64(time.Since(began)) / float64(c.requests) / float64(request+c.network); got < c.least || got > c.most {
				t.Errorf("%s: the copy takes %.2f times as long, want %v to %v", name, got, c.least, c.most)
			}
		})
	}
}

func TestUrgentReadsDoNotYield(t *testing.T) {
	inUse := Tree{Freeze: (&pair{}).freeze}
	added := &changedFile{Entry: &Entry{}, base: &Entry{}}
	busy := &changedFile{Entry: &Entry{}, base: &Entry{Size: groupSize}}
	tracked := &changedFile{Entry: busy.Entry, base: busy.base, extract: &os.File{}, dirty: dirtyBlocks{from: groupBlocks}}
	for name, c := range map[string]struct {
		tree   Tree
		live   bool
		file   *changedFile
		mode   readMode
		yields bool
	}{
		"first copy":             {inUse, false, added, readLive, true},
		"early pass of a move":   {Tree{}, true, added, readLive, true},
		"last pass of a move":    {Tree{}, false, added, readStill, false},
		"pause":                  {inUse, false, added, readFrozen, false},
		"rehearsal of the pause": {inUse, false, busy, readLive, false},
		"changes of a database":  {inUse, false, tracked, readStill, false},
	} {
		c.tree.Tracker = NewTracker("", nil)
		running := newCapture(c.tree, Options{live: c.live}, &unix.Statfs_t{})
		if got := running.pacerFor(c.file, c.mode) != nil; got != c.yields {
			t.Errorf("%s: yields = %t, want %t", name, got, c.yields)
		}
	}
}

var slowDir = flag.String("slow-dir", "", "directory on a slow disk for BenchmarkTaskBesideCopy")

// BenchmarkTaskBesideCopy measures the synced writes of a task on either side of a first copy.
func BenchmarkTaskBesideCopy(b *testing.B) {
	for _, side := range []string{"source", "replica"} {
		b.Run(side+"/urgent", func(b *testing.B) { taskBesideCopy(b, side, false) })
		b.Run(side+"/background", func(b *testing.B) { taskBesideCopy(b, side, true) })
	}
}

func taskBesideCopy(b *testing.B, side string, isBackground bool) {
	const size = 256 << 20
	slow, err := os.MkdirTemp(*slowDir, "blocks-")
	check(b, err)
	defer os.RemoveAll(slow)
	dirs := map[string]string{"source": memoryDir(b), "replica": memoryDir(b)}
	dirs[side] = slow
	p := newPair(b, dirs["source"], dirs["replica"])
	p.options.Live = isBackground
	check(b, writeAt(p.path("table"), noise(1, size), 0))
	table, err := os.Open(p.path("table"))
	check(b, err)
	defer table.Close()
	log, err := os.OpenFile(filepath.Join(slow, "log"), os.O_CREATE|os.O_WRONLY|unix.O_DSYNC, 0o600)
	check(b, errors.Join(err, table.Sync()))
	defer log.Close()
	var waits []float64
	stop := p.keepWriting(func() {
		began := time.Now()
		log.WriteAt(make([]byte, 8<<10), 0)
		waits = append(waits, time.Since(began).Seconds()*1000)
	})
	for b.SetBytes(size); b.Loop(); {
		check(b, errors.Join(unix.Fadvise(fd(table), 0, 0, unix.FADV_DONTNEED), os.RemoveAll(p.replica.Dir)))
		_, err := p.round()
		check(b, err)
	}
	stop()
	slices.Sort(waits)
	b.ReportMetric(float64(len(waits))/b.Elapsed().Seconds(), "syncs/s")
	b.ReportMetric(waits[len(waits)/2], "median-ms")
	b.ReportMetric(waits[len(waits)*99/100], "p99-ms")
	b.ReportMetric(slices.Max(waits), "worst-ms")
}
