package gauge

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func write(t *testing.T, path string, size int) *os.File {
	t.Helper()
	f, err := os.Create(path)
	if err == nil {
		_, err = f.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestCountTree(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	write(t, filepath.Join(dir, "film"), 1<<20)
	write(t, filepath.Join(other, "large"), 4<<20)
	os.Link(filepath.Join(dir, "film"), filepath.Join(dir, "same"))
	os.Symlink(other, filepath.Join(dir, "link"))
	write(t, filepath.Join(dir, "holes"), 0).Truncate(1 << 30)

	got := CountTree(dir, time.Now().Add(time.Hour))
	if got.Inodes != 4 || got.Bytes > 2<<20 || got.NewInodes != 0 {
		t.Errorf("tally = %+v, want 4 inodes, one film, and nothing new", got)
	}
	if got := CountTree(filepath.Join(dir, "link"), time.Time{}); got.Inodes != 2 {
		t.Errorf("tally of a link = %+v, want the directory and the file behind it", got)
	}
	if got := CountTree(filepath.Join(dir, "gone"), time.Time{}); got != (Tally{}) {
		t.Errorf("tally of a missing directory = %+v, want nothing", got)
	}
}

func TestCountDeleted(t *testing.T) {
	dir := t.TempDir()
	disk, err := DiskOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	count := func() int64 {
		return CountDeleted([]int{os.Getpid(), os.Getpid()}, disk.Device, false, time.Time{}).Inodes
	}
	before := count()
	write(t, filepath.Join(dir, "named (deleted)"), 1)
	os.Remove(write(t, filepath.Join(dir, "log"), 1).Name())
	if got := count() - before; got != 1 {
		t.Errorf("%d deleted files, want 1", got)
	}
}

func TestZFSCache(t *testing.T) {
	const heading = "name                            type data\n"
	for rows, want := range map[string]int64{
		"": 0,
		"c_min    4    44\nc_max    4    900\nsize    4    444\nhdr_size    4    7\n": 400,
		"c_min    4    44\nsize    4    30\n":                                         0,
	} {
		if got := zfsCache([]byte(heading + rows)); got != want {
			t.Errorf("zfsCache(%q) = %d, want %d", rows, got, want)
		}
	}
}

func TestSwappedPagesCount(t *testing.T) {
	status := []byte("Name:\tsign\nVmRSS:\t  900 kB\nRssAnon:\t  100 kB\nVmSwap:\t 4000 kB\n")
	if got := withSwap(status, "\nRssAnon:"); got != 4100<<10 {
		t.Errorf("private memory = %d KiB, want 4100", got>>10)
	}
	if private := Private(os.Getpid()); private <= 0 || Size(os.Getpid()) <= 0 {
		t.Errorf("this process has %d bytes", private)
	}
}

func TestSharedPagesCountOnce(t *testing.T) {
	shell := exec.CommandContext(t.Context(), "sh", "-c", `x=$(printf %8000000s); exec 3<&0; read y <&3 & echo $!; wait`)
	in, _ := shell.StdinPipe()
	out, _ := shell.StdoutPipe()
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close() // ends the child
		_ = shell.Wait()
	})
	var child int
	if _, err := fmt.Fscan(out, &child); err != nil {
		t.Fatal(err)
	}
	one, both := Private(shell.Process.Pid), Held([]int{shell.Process.Pid, child})
	if both < 8_000_000 || both > one+one/4 {
		t.Errorf("a process has %d bytes, and %d with its fork; want about the same", one, both)
	}
}

func TestParseStat(t *testing.T) {
	if isBlocked, faults := parseStat([]byte("7 (a) S (b) D 1 7 7 0 -1 4194560 90 0 42 0 3")); !isBlocked || faults != 42 {
		t.Errorf("blocked = %t with %d faults, want true with 42", isBlocked, faults)
	}
}

func TestSlowCountDelaysNoOther(t *testing.T) {
	var census Census
	release := make(chan struct{})
	counters := map[string]func() Tally{
		"quick": func() Tally { return Tally{Bytes: 1} },
		"slow":  func() Tally { <-release; return Tally{Bytes: 2} },
	}
	tallies, partial := census.Take(counters, true)
	if _, known := tallies["slow"]; known || !partial {
		t.Errorf("tallies = %v and partial = %t, want a partial result without the slow count", tallies, partial)
	}
	for close(release); partial; {
		tallies, partial = census.Take(counters, false)
	}
	if tallies["quick"].Bytes != 1 || tallies["slow"].Bytes != 2 {
		t.Errorf("tallies = %v, want both", tallies)
	}
}

func TestCountOpenFiles(t *testing.T) {
	const opened = 600 // more than are read at once
	for range opened {
		write(t, os.DevNull, 0)
	}
	all, err := os.ReadDir("/proc/self/fd")
	if got := CountOpenFiles(os.Getpid()); err != nil || got < opened || got > int64(len(all)) {
		t.Errorf("CountOpenFiles = %d, want %d to %d: %v", got, opened, len(all), err)
	}
}
