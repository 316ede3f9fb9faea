package tasklog

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"

	"warren.io/warren/runtime/internal/osfile"
)

// Options select what is read.
type Options struct {
	Follow bool
	Tail   int       // last n lines; < 0 means all
	Since  time.Time // zero means from the beginning
	Until  time.Time // excludes later lines; zero means no end
}

// has reports whether a line of a time is selected.
func (o Options) has(at time.Time) bool {
	return !at.Before(o.Since) && (o.Until.IsZero() || at.Before(o.Until))
}

// Notice is the stream of lines that are not from the task.
const Notice = "notice"

// missing is emitted where files were deleted before they could be read, since the reader was slower than the writer for a long time.
const missing = "the reader fell behind the output of the task: lines may be missing here"

// Read calls emit for each line in dir, oldest first, until the end, or with Follow until ctx ends or dir is removed. While files are rotated it
// reads no line twice and misses none, unless a file is deleted before it could be read. An unfinished line comes last. With Follow, its rest
// then comes as a line of its own.
func Read(ctx context.Context, dir string, o Options, emit func(Line) error) error {
	r := &reader{dir: dir, only: o, emit: emit, open: map[string]*openLine{}}
	if o.Follow { // before the files are opened, so that nothing is missed in between
		defer r.follow()()
	}
	files, err := openAll(dir)
	if err != nil {
		return err
	}
	defer func() { osfile.CloseAll(files) }()
	if o.Tail >= 0 {
		if files, r.skip, err = tail(files, o); err != nil {
			return err
		}
	}
	return r.run(ctx, files)
}

// pollInterval is the time between two looks at a log that cannot be watched.
const pollInterval = 250 * time.Millisecond

// follow makes the reader learn of changes, until stop is called. It polls if others have used up what inotify allows.
func (r *reader) follow() (stop func()) {
	w, err := watch(r.dir)
	if err != nil {
		ticker := time.NewTicker(pollInterval)
		r.ticks = ticker.C
		return ticker.Stop
	}
	r.changes, r.errors = w.Events, w.Errors
	return func() { _ = w.Close() }
}

func watch(dir string) (*fsnotify.Watcher, error) {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, err
	}
	// The parent directory reports when dir is removed. dir itself does not while one of its files is open.
	for _, d := range []string{filepath.Dir(dir), dir} {
		if err := w.Add(d); err != nil {
			_ = w.Close()
			return nil, err
		}
	}
	return w, nil
}

// openAll opens the files of dir, oldest first. During a rotation a file has two names; it is opened once.
func openAll(dir string) ([]*os.File, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, err
	}
	var files []*os.File
	missing := 0
	for i := 0; missing < 2; i++ { // one may be missing for a moment while it is renamed
		f, err := openNoAtime(filepath.Join(dir, fileName(i)))
		if errors.Is(err, fs.ErrNotExist) {
			missing++
			continue
		}
		if err != nil {
			osfile.CloseAll(files)
			return nil, err
		}
		if len(files) > 0 && same(files[0], f) {
			_ = f.Close()
			continue
		}
		files = append([]*os.File{f}, files...)
	}
	return files, nil
}

func same(a, b *os.File) bool {
	x, errX := a.Stat()
	y, errY := b.Stat()
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// reader reads the files and joins records to lines.
type reader struct {
	dir     string
	changes <-chan fsnotify.Event // with errors; nil unless dir is watched
	errors  <-chan error
	ticks   <-chan time.Time // nil unless dir is polled
	only    Options
	skip    int
	emit    func(Line) error
	open    map[string]*openLine // by stream
	latest  time.Time            // of the last line that was emitted
	rest    []byte               // incomplete record, which is being written
	buffer  *bufio.Reader        // reused, since a busy task wakes the reader hundreds of times a second
	gap     bool                 // the last file that was read is gone, so what followed it may be gone, too
}

// run reads files and then, with Follow, what comes after them.
func (r *reader) run(ctx context.Context, files []*os.File) error {
	var last *os.File
	for _, f := range files {
		last = f
		if err := r.drain(f); err != nil {
			return err
		}
	}
	if !r.only.Follow {
		return r.emitUnfinished()
	}
	follow := last
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, err := r.next(ctx, follow)
		if err != nil || next == nil {
			return err
		}
		if follow != nil && follow != last {
			_ = follow.Close()
		}
		follow = next
		if r.gap {
			err = r.emit(Line{Time: time.Now().UTC(), Stream: Notice, Text: missing})
		}
		if err = errors.Join(err, r.drain(follow)); err != nil {
			_ = follow.Close()
			return err
		}
	}
}

// next reads f until there is a newer file, and opens that. It returns nil if the log was removed.
func (r *reader) next(ctx context.Context, f *os.File) (*os.File, error) {
	look := true
	for {
		var newer *os.File
		var gone bool
		if look {
			newer, gone = r.newer(f)
		}
		// Once there is a newer file, nothing is written to f any more, so this reads its end.
		if f != nil {
			if err := r.drain(f); err != nil {
				return nil, err
			}
		}
		if newer == nil {
			if err := r.emitUnfinished(); err != nil {
				return nil, err
			}
		}
		if newer != nil || gone {
			r.rest = nil
			return newer, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-r.ticks:
			look = true
		case err := <-r.errors:
			if !errors.Is(err, fsnotify.ErrEventOverflow) {
				return nil, err
			}
			look = true
		case e := <-r.changes:
			look = !e.Has(fsnotify.Write) || f == nil
		}
	}
}

// newer opens the file that was begun after f: the one with the next lower number. If f is gone, that is the oldest file.
func (r *reader) newer(f *os.File) (next *os.File, gone bool) {
	if _, err := os.Stat(r.dir); errors.Is(err, fs.ErrNotExist) {
		return nil, true
	}
	files, err := openAll(r.dir)
	if err != nil {
		return nil, errors.Is(err, fs.ErrNotExist)
	}
	at := -1
	for i, x := range files {
		if f != nil && same(x, f) {
			at = i
		}
	}
	r.gap = f != nil && at < 0
	if at+1 < len(files) {
		next = files[at+1]
		files[at+1] = files[len(files)-1]
		files = files[:len(files)-1]
	}
	osfile.CloseAll(files)
	return next, false
}

// drain reads what f has now.
func (r *reader) drain(f *os.File) error {
	if r.buffer == nil {
		r.buffer = bufio.NewReaderSize(nil, maxBatch)
	}
	r.buffer.Reset(f)
	for {
		text, err := r.buffer.ReadSlice('\n')
		if err != nil {
			r.rest = append(r.rest, text...)
			if errors.Is(err, bufio.ErrBufferFull) {
				continue
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		if len(r.rest) > 0 {
			text = append(r.rest, text...)
			r.rest = nil
		}
		if err := r.take(text); err != nil {
			return err
		}
	}
}
