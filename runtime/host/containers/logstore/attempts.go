package logstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
)

// ReadLogs implements host.Logs.
func (s *Store) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	dir, kept, err := s.Locate(task)
	if err != nil {
		return fmt.Errorf("read log of %q: %w", task, err)
	}
	opts := tasklog.Options{Follow: o.Follow && !kept, Tail: o.Tail, Since: o.Since}
	if o.Previous {
		all := readAttempts(dir)
		if len(all) < 2 {
			return fmt.Errorf("read log of %s: an attempt before the latest one: %w", task, host.ErrNotFound)
		}
		opts.Follow, opts.Until = false, all[1].at
		if all[0].at.After(opts.Since) {
			opts.Since = all[0].at
		}
	}
	err = tasklog.Read(ctx, dir, opts, func(line tasklog.Line) error {
		return emit(host.LogLine{Time: line.Time, Stream: line.Stream, Text: line.Text})
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = host.ErrNotFound
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("read log of %s: %w", task, err)
	}
	return err
}

// attemptStart is when an attempt began. Everything that it wrote came later, and everything of the attempt before came earlier, since nothing is
// started before the log of what has ended is complete.
type attemptStart struct {
	attempt int
	at      time.Time
}

func attemptsFile(dir string) string { return filepath.Join(dir, "attempts") }

// readAttempts returns the last two attempts of a log, the older one first.
func readAttempts(dir string) (all []attemptStart) {
	data, _ := tasklog.ReadFileNoAtime(attemptsFile(dir))
	for line := range strings.Lines(string(data)) {
		number, at, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.Atoi(number)
		t, invalid := time.Parse(time.RFC3339Nano, at)
		if err == nil && invalid == nil {
			all = append(all, attemptStart{n, t})
		}
	}
	return all
}

// BeginAttempt notes that an attempt begins now. Without the note, only the choice of an attempt's lines is lost.
func (s *Store) BeginAttempt(task string, attempt int) error {
	dir := filepath.Join(s.dir, task)
	all := readAttempts(dir)
	for len(all) > 0 && all[len(all)-1].attempt >= attempt { // it began before, but was interrupted
		all = all[:len(all)-1]
	}
	all = append(all, attemptStart{attempt, time.Now()})
	var text strings.Builder
	for _, a := range all[max(0, len(all)-2):] {
		fmt.Fprintf(&text, "%d %s\n", a.attempt, a.at.UTC().Format(time.RFC3339Nano))
	}
	return writeAttempts(dir, text.String())
}

// writeAttempts overwrites the file in place, which changes two blocks of the disk where replacing it changes eight.
// The padding covers what was there before.
func writeAttempts(dir, text string) error {
	f, err := os.OpenFile(attemptsFile(dir), os.O_WRONLY|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%-128s", text)
	return errors.Join(err, f.Close())
}
