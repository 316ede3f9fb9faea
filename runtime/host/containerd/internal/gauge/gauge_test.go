package gauge

import (
	"os"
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

func TestHasListener(t *testing.T) {
	const heading = "  sl  local_address rem_address   st\n"
	for rows, want := range map[string]bool{
		"":                                    false,
		"0: 00000000:1538 00000000:0000 0A\n": true,
		"0: 0100007F:1538 00000000:0000 0A\n": false,
		"0: 0201000A:9C40 0301000A:022A 01\n": false,
		"0: 0100007F:0035 00000000:0000 0A\n1: 0201000A:1538 00000000:0000 0A\n":              true,
		"0: 00000000000000000000000001000000:1538 00000000000000000000000000000000:0000 0A\n": false,
		"0: 00000000000000000000000000000000:1538 00000000000000000000000000000000:0000 0A\n": true,
	} {
		table := filepath.Join(t.TempDir(), "tcp")
		os.WriteFile(table, []byte(heading+rows), 0o600)
		if got := hasListener(table); got != want {
			t.Errorf("hasListener(%q) = %t, want %t", rows, got, want)
		}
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
