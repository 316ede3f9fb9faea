package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest/textfile"
)

// Status is the state of a followed directory.
type Status struct {
	Dir string
	// Objects is the number of objects; if Err is set, that of the last good state.
	Objects int
	// Err is why the directory cannot be applied: *Problems with files and lines, ErrEmpty, or an error of the store.
	Err error
	// Retry is when the store is tried again; 0 if only a change of the directory can help.
	Retry time.Duration
	// Warnings are probable mistakes in valid files.
	Warnings []Problem
	// Skipped are the files that are no manifests.
	Skipped []string
}

// String returns a line for people.
func (s Status) String() string {
	switch {
	case s.Err == nil:
		text := fmt.Sprintf("%s: %d objects applied", s.Dir, s.Objects)
		if s.Objects == 1 {
			text = s.Dir + ": 1 object applied"
		}
		if len(s.Skipped) > 0 {
			text += "; skipped files that are not manifests: " + Enumerate(s.Skipped)
		}
		for _, w := range s.Warnings {
			text += "; " + w.String()
		}
		return text
	case s.Retry > 0:
		return fmt.Sprintf("%s: not applied, trying again in %s: %v", s.Dir, s.Retry, s.Err)
	}
	return fmt.Sprintf("%s: not applied, nothing is changed: %v", s.Dir, s.Err)
}

// Timing configures the waits of a Follower. The zero value selects the defaults.
type Timing struct {
	// Quiet is how long the directory has to be unchanged before it is read. Default 200ms.
	Quiet time.Duration
	// Settle is how much longer to wait if there is less than before: somebody may still be writing. Default 2s.
	Settle time.Duration
	// Retry is the first wait after an error of the store. It doubles up to a minute. Default 1s.
	Retry time.Duration
}

func (p Timing) orDefault() Timing {
	p.Quiet = cmp.Or(p.Quiet, 200*time.Millisecond)
	p.Settle = cmp.Or(p.Settle, 2*time.Second)
	p.Retry = cmp.Or(p.Retry, time.Second)
	return p
}

// maxRetry limits the wait after an error of the store.
const maxRetry = time.Minute

// Follower applies the manifests in a directory whenever they change.
type Follower struct {
	Dir string
	// Apply is called with all objects of the directory at the start and after each write, even if nothing has changed: somebody who
	// saves a file wants it to be applied. It is never called if the directory is missing, unreadable or empty, or contains any
	// mistake. Then the last applied state stays.
	Apply func(context.Context, []meta.Object) error
	// Report is called when the status changes.
	Report func(Status)
	Timing Timing
	// Read, if not nil, reads the directory in place of a Reader. Apply gets the objects of its last result.
	Read func(context.Context) (Contents, error)
	// IsTemporary, if not nil, reports whether an error of Read may pass without a change, and is to be retried.
	IsTemporary func(error) bool
	// Trigger, if not nil, counts like a change of the directory.
	Trigger <-chan struct{}

	uses    []string            // of the last result of Read
	good    map[meta.Key]string // the last applied objects, as JSON
	applied bool
	last    string // the last reported status
}

// Contents are what a directory holds.
type Contents struct {
	Documents []Document
	Listing
	// Uses are the files and directories on which the result depends, also if that is an error. They need not exist.
	Uses []string
}

// Follow applies a directory at once and after each change until ctx ends. It watches the directory and does not poll.
func Follow(ctx context.Context, dir string, apply func(context.Context, []meta.Object) error, report func(Status)) error {
	f := &Follower{Dir: dir, Apply: apply, Report: report}
	return f.Run(ctx)
}

// Run follows the directory until ctx ends, and returns its error.
func (f *Follower) Run(ctx context.Context) error {
	w := &DirWatcher{Dir: f.Dir, WatchDirs: true, Trigger: f.Trigger, Timing: f.Timing}
	w.Files = func(dir string) ([]string, error) {
		files, err := list(dir)
		return append(files, f.uses...), err
	}
	w.OnChange = func(ctx context.Context) time.Duration {
		s := f.apply(ctx, w)
		if ctx.Err() == nil {
			f.report(s)
		}
		return s.Retry
	}
	return w.Run(ctx)
}

// apply reads and applies the directory once.
func (f *Follower) apply(ctx context.Context, w *DirWatcher) Status {
	c, err := f.read(ctx, w.watch, f.Timing.orDefault())
	failed := Status{Dir: f.Dir, Objects: len(f.good), Err: cmp.Or(err, ctx.Err())}
	if failed.Err != nil {
		if f.IsTemporary != nil && f.IsTemporary(failed.Err) {
			failed.Retry = w.Backoff()
		}
		return failed
	}
	now := texts(c.Documents)
	if err := f.Apply(ctx, Objects(c.Documents)); err != nil {
		failed.Err, failed.Retry = err, w.Backoff()
		if PruneRefused(err) {
			failed.Retry = maxRetry // somebody has to decide, which takes time
		}
		return failed
	}
	f.good, f.applied = now, true
	return Status{Dir: f.Dir, Objects: len(now), Warnings: c.Warnings, Skipped: c.Skipped}
}

// maxRereads limits how often a doubtful state is read again before it is applied.
const maxRereads = 10

// read returns the objects of the directory. If somebody seems to be writing, since there is less than before or a file is incomplete,
// it waits until nothing changes for a while.
func (f *Follower) read(ctx context.Context, w *watch, pace Timing) (Contents, error) {
	c, err := f.readWatched(ctx, w)
	for range maxRereads {
		if err != nil || !f.isPartial(c.Documents, pace) || !w.wait(ctx, pace.Settle) {
			break
		}
		w.waitQuiet(ctx, pace.Quiet)
		w.refresh()
		c, err = f.readWatched(ctx, w)
	}
	return c, err
}

// readWatched reads the directory, and again if it uses files that were not watched meanwhile.
func (f *Follower) readWatched(ctx context.Context, w *watch) (c Contents, err error) {
	for range maxRereads {
		if c, err = f.readDir(ctx); slices.Equal(c.Uses, f.uses) {
			break
		}
		f.uses = c.Uses
		w.refresh()
	}
	return c, err
}

func (f *Follower) readDir(ctx context.Context) (c Contents, err error) {
	info, err := os.Stat(f.Dir)
	switch {
	case err != nil:
		return c, fmt.Errorf("%s: %w", f.Dir, osfile.Cause(err))
	case !info.IsDir():
		return c, fmt.Errorf("%s: is not a directory", f.Dir)
	case f.Read != nil:
		return f.Read(ctx)
	}
	var warnings []Problem
	docs, err := Reader{Warn: func(p Problem) { warnings = append(warnings, p) }}.Read(f.Dir)
	return Contents{Documents: docs, Listing: Listing{Warnings: warnings}}, err
}

// isPartial reports whether the objects may be a part of what somebody is writing.
func (f *Follower) isPartial(docs []Document, pace Timing) bool {
	now, seen := texts(docs), map[string]bool{}
	if same(f.good, now) {
		return false
	}
	for key := range f.good {
		if now[key] == "" {
			return true
		}
	}
	for _, d := range docs {
		if !seen[d.File] && (breaksOff(d.File) || !f.applied && fresh(d.File, pace.Settle)) {
			return true
		}
		seen[d.File] = true
	}
	return false
}

// fresh reports whether a file was written just now. At the start there is no earlier state to compare with.
func fresh(file string, age time.Duration) bool {
	info, err := os.Stat(file)
	return err == nil && time.Since(info.ModTime()).Abs() < age
}

// breaksOff reports whether a file does not end with a newline, which is rare for complete files.
func breaksOff(file string) bool {
	data, err := textfile.Read(file)
	return err == nil && len(data) > 0 && data[len(data)-1] != '\n'
}

func texts(docs []Document) map[meta.Key]string {
	out := map[meta.Key]string{}
	for _, d := range docs {
		data, _ := meta.Encode(d.Object) // decoded objects can be encoded
		out[d.Object.Key()] = string(data)
	}
	return out
}

func same(a, b map[meta.Key]string) bool {
	for k, v := range a {
		if b[k] != v {
			return false
		}
	}
	return len(a) == len(b)
}

func (f *Follower) report(s Status) {
	if text := s.String(); text != f.last {
		f.last = text
		if f.Report != nil {
			f.Report(s)
		}
	}
}

// IsProblem reports whether an error is about the files, not the store.
func IsProblem(err error) bool {
	var p *Problems
	return errors.As(err, &p) || errors.Is(err, ErrEmpty)
}
