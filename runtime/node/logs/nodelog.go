package logs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/chans"
)

// This file keeps the end of a node's own log in its run directory, where it survives a crash and needs no disk.
//
// Each line of a file begins with its uptime: the monotonic time since the boot, which no setting of the clock changes.

const (
	maxFile  = 512 << 10 // there are two
	maxLine  = 8 << 10
	maxCrash = 64 << 10 // the failing goroutine comes first
)

// NodeLog is the log of one boot. Several processes may write it.
type NodeLog struct {
	// Journal has the lines from before those in the files. It may be nil.
	Journal *readJournal

	dir, boot string

	mu      sync.Mutex
	last    time.Duration
	failure error // of the last write
	changed chans.Signal
}

// openNodeLog returns the log of a boot, and removes those of others.
func openNodeLog(runDir, boot string) *NodeLog {
	top := filepath.Join(runDir, "node-log")
	entries, _ := os.ReadDir(top)
	for _, e := range entries {
		if e.Name() != boot {
			_ = os.RemoveAll(filepath.Join(top, e.Name()))
		}
	}
	l := &NodeLog{dir: filepath.Join(top, boot), boot: boot}
	l.failure = os.MkdirAll(l.dir, 0o700)
	return l
}

func (l *NodeLog) current() string  { return filepath.Join(l.dir, "current") }
func (l *NodeLog) previous() string { return filepath.Join(l.dir, "previous") }

// KeepCrashes appends what the last process printed if it crashed, and keeps the same of this one for the next.
func (l *NodeLog) KeepCrashes() error {
	f, err := os.OpenFile(filepath.Join(l.dir, "crash"), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	report, err := io.ReadAll(io.LimitReader(f, maxCrash))
	if len(report) > 0 {
		_, err = l.Write(report)
	}
	return errors.Join(err, f.Truncate(0), debug.SetCrashOutput(f, debug.CrashOptions{}), f.Close())
}

// Write appends whole lines.
func (l *NodeLog) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var records []byte
	if l.failure != nil { // the file may end within a line
		records = append(records, '\n')
	}
	for line := range bytes.Lines(text) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		if len(line) > maxLine {
			line = append(line[:maxLine:maxLine], " ..."...)
		}
		l.last = max(uptime(), l.last+1)
		records = fmt.Appendf(records, "%d %s\n", l.last, line)
	}
	l.failure = l.append(records)
	l.changed.Broadcast()
	if l.failure != nil {
		return 0, l.failure
	}
	return len(text), nil
}

// append opens the file each time, since another process may have rotated it.
func (l *NodeLog) append(records []byte) error {
	if info, err := os.Stat(l.current()); err == nil && info.Size()+int64(len(records)) > maxFile {
		if err := os.Rename(l.current(), l.previous()); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(l.current(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(records)
	return errors.Join(err, f.Close())
}

func uptime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // Linux always has this clock
	return time.Duration(t.Nano())
}
