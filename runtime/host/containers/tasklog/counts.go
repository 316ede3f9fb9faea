package tasklog

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// This file passes the counters of a log from its shim to the node, and to the shim of the next attempt.
// They are in a directory of the task in RUN_DIR, so that they cause no writes to the disk.

const (
	countsFile = "log-counts"
	dropsPipe  = "log-drops" // wakes the node; a watch of the file would do so for each line
)

// Counts are about the latest attempt. Shims outlive upgrades, so the layout must not change.
type Counts struct {
	Written int64 // bytes
	Dropped int64 // lines, for exceeding Rate
	Rate    int64 // bytes per second
	Credit  int64 // bytes that the log could take at the time At
	At      int64 // Unix time in nanoseconds
}

// ReadCounts returns zero if there are no counts.
func ReadCounts(dir string) Counts {
	var c Counts
	data, _ := ReadFileNoAtime(filepath.Join(dir, countsFile))
	if _, err := binary.Decode(data, binary.NativeEndian, &c); err != nil {
		return Counts{}
	}
	return c
}

// countsWriter publishes counts. It ignores errors, since a log works without them.
type countsWriter struct {
	dir     string
	file    *os.File // nil if it cannot be opened
	dropped int64
}

// newCountsWriter returns a countsWriter for a directory that exists.
func newCountsWriter(dir string) *countsWriter {
	file, _ := os.OpenFile(filepath.Join(dir, countsFile), os.O_WRONLY|os.O_CREATE, 0o600)
	return &countsWriter{dir: dir, file: file}
}

// Write replaces the counts.
func (w *countsWriter) Write(c Counts) {
	data, _ := binary.Append(nil, binary.NativeEndian, c)
	_, _ = w.file.WriteAt(data, 0)
	if c.Dropped == w.dropped {
		return
	}
	w.dropped = c.Dropped
	// An os.File would wait while the pipe is full.
	if fd, err := unix.Open(filepath.Join(w.dir, dropsPipe), unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
		_, _ = unix.Write(fd, []byte{0})
		_ = unix.Close(fd)
	}
}

// Close leaves the counts in place.
func (w *countsWriter) Close() { _ = w.file.Close() }

// WatchDrops calls report when more lines have been dropped. It looks a last time when ctx ends.
func WatchDrops(ctx context.Context, dir string, report func(Counts)) error {
	path := filepath.Join(dir, dropsPipe)
	if err := unix.Mkfifo(path, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0) // without a writer, reading would not wait
	if err != nil {
		return err
	}
	defer pipe.Close()
	defer context.AfterFunc(ctx, func() { _ = pipe.Close() })()
	var known int64
	look := func() {
		if c := ReadCounts(dir); c.Dropped > known {
			known = c.Dropped
			report(c)
		}
	}
	look()
	for buffer := make([]byte, 128); err == nil; look() {
		_, err = pipe.Read(buffer)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
