package main

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// largeLayerFiles is the number of files of 1 MiB in the large layer.
const largeLayerFiles = 1024

// writeLargeArchive writes files that compress well and not at all, in turn. In each version all of them have a new
// modification time, and one in 101 has new content.
func writeLargeArchive(w io.Writer, version int) {
	t := tar.NewWriter(w)
	data := make([]byte, mib)
	for i := range largeLayerFiles {
		seed, fill := 0, randomPhrases
		if i%101 == 0 {
			seed = version
		}
		if i%2 == 1 {
			fill = randomBytes
		}
		fill(rand.New(rand.NewPCG(uint64(i), uint64(seed))), data)
		check(t.WriteHeader(&tar.Header{Name: fmt.Sprintf("file-%04d", i), Mode: 0o644, Size: mib, ModTime: time.Unix(int64(version)*86400, 0)}))
		must(t.Write(data))
	}
	check(t.Close())
}

// randomPhrases fills data with pieces of its own beginning. gzip takes minutes for as much of randomWords.
func randomPhrases(random *rand.Rand, data []byte) {
	const vocabulary, phrase = 8 << 10, 16
	randomBytes(random, data[:vocabulary])
	for i := vocabulary; i < len(data); i += phrase {
		copy(data[i:], data[random.IntN(vocabulary/phrase)*phrase:][:phrase])
	}
}

// measureLargeDelta measures what a delta to a layer of 1 GiB costs a node and the pipeline.
func (b *bench) measureLargeDelta(ctx context.Context) {
	p := b.newPipeline()
	var layers float64 // both versions, as the registry has them
	for version := 1; version <= 2; version++ {
		l := p.gzipLayer(func(w io.Writer) { writeLargeArchive(w, version) })
		p.push(ctx, fmt.Sprint(version), l)
		layers += float64(must(l.Size()))
	}
	plain := p.pullLarge(ctx, "plain")

	temporary := must(os.MkdirTemp(p.dir, "tmp-"))
	publish := p.deltaCommand(ctx)
	publish.Env = append(os.Environ(), "TMPDIR="+temporary)
	space := trackGrowth(ctx, time.Second, func() int64 { return diskUse(temporary) })
	took := timed(func() { must(output(publish)) })
	used, cpu := space(), publish.ProcessState.UserTime()+publish.ProcessState.SystemTime()

	delta := p.pullLarge(ctx, "delta")
	const title = "layer of 1 GiB, "
	b.report.add(
		row{Name: title + "ordinary pull over deltas", Value: plain.link / delta.link, Unit: "x", Min: 20, Hard: true,
			Note: fmt.Sprintf("%.1f MB over %.1f MB", plain.link/1e6, delta.link/1e6)},
		row{Name: title + "pull with a delta", Value: delta.took.Seconds(), Unit: "s",
			Note: fmt.Sprintf("%.0f s of processor time; the ordinary pull %.0f s and %.0f s", delta.cpu.Seconds(), plain.took.Seconds(), plain.cpu.Seconds())},
		row{Name: title + "growth of the node's anonymous memory", Value: delta.memory / mib, Unit: "MiB", Max: 64, Hard: true,
			Note: fmt.Sprintf("peak; %.1f MiB in the ordinary pull", plain.memory/mib)},
		// The databases of two nodes differ by some pages, for which the bound allows.
		row{Name: title + "growth of the disk use over that of the ordinary pull", Value: delta.disk / plain.disk, Unit: "x", Max: 1.001, Hard: true,
			Note: fmt.Sprintf("peaks of %.1f MiB and %.1f MiB", delta.disk/mib, plain.disk/mib)},
		row{Name: title + "image delta", Value: took.Seconds(), Unit: "s", Note: fmt.Sprintf("%.0f s of processor time", cpu.Seconds())},
		row{Name: title + "its temporary files", Value: used / mib, Unit: "MiB",
			Note: fmt.Sprintf("peak; %.1f times the %.0f MiB of both compressed layers", used/layers, layers/mib)},
	)
}

// pullCost is what a pull has cost a node. The sizes are in bytes.
type pullCost struct {
	link, memory, disk float64
	took, cpu          time.Duration
}

// pullLarge pulls both versions to a new node, and returns the cost of the second one.
func (p *pipeline) pullLarge(ctx context.Context, nodeName string) (c pullCost) {
	h := must(p.bed.AddHost(nodeName))
	n := p.startNode(ctx, h)
	must(output(p.b.ctl(ctx, n, "image", "pull", p.image("1"))))
	// Free memory that the first pull has left in the heap would hide a part of the growth.
	check(syscall.Kill(n.pid, syscall.SIGTERM))
	<-n.ended
	n = p.startNode(ctx, h)

	process := must(procfs.NewProc(n.pid))
	memory := trackGrowth(ctx, 10*time.Millisecond, func() int64 {
		status, _ := process.NewStatus() // the pull fails if the node has ended
		return int64(status.RssAnon)
	})
	disk := trackGrowth(ctx, 200*time.Millisecond, func() int64 { return diskUse(h.DataDir) })
	bytesBefore, before := linkBytes(h), usageOf(n.pid)
	c.took = timed(func() { must(output(p.b.ctl(ctx, n, "image", "pull", p.image("2")))) })
	c.link, c.memory, c.disk, c.cpu = float64(linkBytes(h)-bytesBefore), memory(), disk(), usageOf(n.pid).cpu-before.cpu
	return c
}

// trackGrowth samples a value until stop is called, which returns how far it has risen above the first sample.
func trackGrowth(ctx context.Context, interval time.Duration, sample func() int64) (stop func() float64) {
	ctx, cancel := context.WithCancel(ctx)
	first, growth := sample(), make(chan int64, 1)
	go func() {
		peak := first
		for ctx.Err() == nil {
			sleep(ctx, interval)
			peak = max(peak, sample())
		}
		growth <- peak - first
	}()
	return func() float64 {
		cancel()
		return float64(<-growth)
	}
}

// diskUse returns the space that the files below dir take. Files may come and go meanwhile.
func diskUse(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil {
			bytes += stat.Blocks * 512
		}
		return nil
	})
	return bytes
}
