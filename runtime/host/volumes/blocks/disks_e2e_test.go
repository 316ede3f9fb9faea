//go:build e2e && linux

package blocks

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// TestMain runs the tests in a mount namespace, with which their file systems end.
func TestMain(m *testing.M) {
	const inside = "WARREN_BLOCKS_TEST_NAMESPACE"
	if os.Getuid() != 0 || os.Getenv(inside) != "" {
		os.Exit(m.Run())
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// disk is a file system on a loop device.
type disk struct {
	t                   testing.TB
	image, dir, options string
}

func newDisk(t testing.TB, kind, options string, size int64) disk {
	if _, err := exec.LookPath("mkfs." + kind); err != nil || os.Getuid() != 0 {
		t.Skip("this needs root and mkfs." + kind)
	}
	d := disk{t, filepath.Join(t.TempDir(), "image"), t.TempDir(), "loop," + options}
	check(t, writeAt(d.image, []byte{0}, size-1))
	d.run("mkfs."+kind, "-q", d.image)
	if out, err := exec.Command("mount", "-o", d.options, d.image, d.dir).CombinedOutput(); err != nil {
		t.Skipf("the kernel cannot mount %s with %s: %s", kind, d.options, out)
	}
	t.Cleanup(func() { check(t, unix.Unmount(d.dir, 0)) }) // which fails if a file was left open
	return d
}

func (d disk) run(name string, args ...string) {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v: %s", name, err, out)
	}
}

// powerCut loses all data that was not synced, and the metadata unless keepLog is set.
func (d disk) powerCut(keepLog bool) {
	d.shutDown(keepLog)
	d.remount()
}

func (d disk) shutDown(keepLog bool) {
	const shutdown, noLogFlush = 0x8004587d, 2
	f, err := os.Open(d.dir)
	check(d.t, err)
	check(d.t, errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush-int(bit(keepLog))), f.Close()))
}

func (d disk) remount() {
	check(d.t, unix.Unmount(d.dir, 0))
	d.run("mount", "-o", d.options, d.image, d.dir)
}

func TestReflinks(t *testing.T) {
	for _, fs := range [][2]string{{"xfs", "rw"}, {"btrfs", "rw"}, {"btrfs", "compress-force"}} {
		t.Run(fs[0]+"-"+fs[1], func(t *testing.T) {
			d := newDisk(t, fs[0], fs[1], 1<<30)
			on := func(name any) *pair {
				dir := filepath.Join(d.dir, fmt.Sprint(name))
				return newPair(t, dir, dir)
			}
			for seed := range uint64(3) {
				roundsWithWriter(on(seed), seed)
			}
			mappedWrites(on("mapped"))
			updatedClones(on("clones"))

			p := on("busy")
			check(t, writeAt(p.path("table"), noise(1, 8*groupSize), 0))
			p.sync()
			check(t, writeAt(p.path("table"), []byte("before"), 0))
			p.tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
				return 0, errors.Join(writeAt(p.path("table"), []byte("late"), groupSize), work(ctx))
			}
			if r := p.sync(); r.Read != 8*groupSize {
				t.Errorf("%+v, want the file read once, from its clone", r)
			}
		})
	}
}

// updatedClones makes the passes of a snapshot, over a file with more extents than one call lists.
func updatedClones(p *pair) {
	s, memory := p.scrambler(1, 6*groupSize), &mirror.Memory{}
	for i := range int64(700) {
		check(p.t, writeAt(p.path("table"), noise(uint64(i), 4096), i*8192))
	}
	for range 50 {
		_, err := mirror.Pass(p.t.Context(), p.tree.Dir, p.replica.Dir, mirror.Options{Memory: memory, Last: true})
		check(p.t, err)
		if got, want := describeTree(p.t, p.replica.Dir), describeTree(p.t, p.tree.Dir); got != want {
			p.t.Fatalf("the clone is\n%s\nwant\n%s", got, want)
		}
		for range 3 {
			s.changeFile(p.path("table"))
		}
	}
}

func TestPowerCuts(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			d, random := newDisk(t, kind, "rw", 320<<20), rand.New(rand.NewPCG(1, 1))
			p := newPair(t, memoryDir(t), d.dir)
			if kind == "xfs" { // as the data of a volume with a size has it
				check(t, os.Mkdir(p.replica.Dir, 0o700))
				check(t, setProject(p.replica.Dir, 7))
			}
			interruptedRounds(p, 1, 3, func() { d.powerCut(random.IntN(2) == 0) })
		})
	}
}

func TestFullDisk(t *testing.T) {
	p := newPair(t, memoryDir(t), newDisk(t, "ext4", "rw", 16<<20).dir)
	check(t, writeAt(p.path("table"), noise(1, groupSize), 0))
	p.sync()
	before := describeTree(t, p.tree.Dir)
	for _, data := range [][]byte{make([]byte, 20<<20), noise(2, 20<<20)} { // the journal of the first fits
		check(t, writeAt(p.path("table"), data, 0))
		if _, err := p.round(); !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("error = %v, want a full disk", err)
		}
		p.wantCopy(before)
	}
	p.replica.Memory = &Memory{}
	p.round()
	p.replica.Memory.full.retry = time.Now().Add(time.Hour)
	if _, err := p.round(); !errors.Is(err, unix.ENOSPC) || p.traffic > 0 {
		t.Errorf("error = %v after %d bytes, want the same error without another transfer", err, p.traffic)
	}
	p.replica.Memory = nil
	check(t, os.Truncate(p.path("table"), 2<<20))
	p.sync()
}

func TestSmallFilesFitWhereTheirDataDoes(t *testing.T) {
	for _, isBackground := range []bool{false, true} {
		d := newDisk(t, "xfs", "rw", 320<<20)
		p := newPair(t, memoryDir(t), d.dir)
		p.options.Background = isBackground
		floor := freeSpace(d.dir) - 8<<20
		p.replica.Reserve = func(n int64) error {
			if freeSpace(d.dir)-n < floor {
				return unix.ENOSPC
			}
			return nil
		}
		for i := range 800 {
			check(t, writeAt(p.path(fmt.Sprint(i)), []byte("small"), 0))
		}
		p.sync()
	}
}

func TestFileGrowsToMostOfTheDisk(t *testing.T) {
	d := newDisk(t, "ext4", "rw", 16<<20)
	p := newPair(t, memoryDir(t), d.dir)
	released := 0
	for steps := 700; steps < 1600; steps += 97 {
		check(t, os.WriteFile(p.path("table"), noise(1, groupSize), 0o600))
		p.sync()
		check(t, writeAt(p.path("table"), noise(uint64(steps), 10<<20), groupSize))
		p.replica.interrupt = killAfter(steps)
		if _, err := p.round(); err != nil && !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		d.powerCut(steps%2 == 0)
		n, _ := p.replica.readNotes()
		released += int(bit(n.Released > 0))
		p.replica.interrupt = nil
		p.wantCopy(describeTree(t, p.tree.Dir))
	}
	if released == 0 {
		t.Error("no round was interrupted while its journal gave up space")
	}
}

var (
	busyMiB   = flag.Int64("busy-mib", 320, "size of the files of BenchmarkPause")
	fragments = flag.Int64("fragments", 10, "scattered writes for each MiB with which BenchmarkPause ages its files")
)

// BenchmarkPause captures five fragmented files, of which a writer overwrites up to 1,000 pages a second.
func BenchmarkPause(b *testing.B) {
	const files, pageSize = 5, 8 << 10
	for _, kind := range []string{"xfs", "btrfs", "ext4"} {
		b.Run(kind, func(b *testing.B) {
			size := *busyMiB / files << 20
			d := newDisk(b, kind, "rw", 2*files*size+1<<30)
			p, data := newPair(b, d.dir, d.dir), noise(1, groupSize)
			for at := int64(0); at < files*size; at += groupSize {
				check(b, writeAt(p.path(fmt.Sprint(at/size)), data, at%size))
			}
			scatter := func() {
				page := data[rand.IntN(groupSize-pageSize):][:pageSize]
				writeAt(p.path(fmt.Sprint(rand.IntN(files))), page, rand.Int64N(size/pageSize)*pageSize)
			}
			if kind != "ext4" { // writes to shared blocks go elsewhere
				d.run("cp", "-a", "--reflink", p.tree.Dir, p.replica.Dir)
				for range *busyMiB * *fragments {
					scatter()
				}
			}
			o := Options{Sink: func(Block) error { return nil }, MaxPause: time.Minute}
			r, err := p.tree.Capture(b.Context(), o)
			check(b, errors.Join(err, os.RemoveAll(p.replica.Dir)))
			var cpu time.Duration // unlike the pause, it means something on a loaded machine
			p.tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
				defer func(before time.Duration) { cpu += cpuTime() - before }(cpuTime())
				return p.freeze(ctx, work)
			}
			defer p.keepWriting(scatter)()
			var pauses []float64
			for b.Loop() {
				for range 100 {
					scatter()
				}
				o.Base = r.Index
				r, err = p.tree.Capture(b.Context(), o)
				check(b, err)
				pauses = append(pauses, r.Pause.Seconds()*1000)
			}
			slices.Sort(pauses)
			b.ReportMetric(pauses[len(pauses)/2], "median-ms")
			b.ReportMetric(slices.Max(pauses), "worst-ms")
			b.ReportMetric(cpu.Seconds()*1000/float64(len(pauses)), "cpu-ms")
		})
	}
}

func cpuTime() time.Duration {
	var now unix.Timespec
	unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now)
	return time.Duration(now.Nano())
}
