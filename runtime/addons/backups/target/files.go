package target

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"
)

// files is the backend for a tree of files, local or remote. An object is written to tempFolder, and then renamed.
type files struct {
	fileServer
	sweeper *sweeper
}

// fileServer gives access to a tree.
type fileServer interface {
	// with calls do, and gives its error a kind. After an error, do may still be running, but its context has ended.
	with(ctx context.Context, a access, do func(context.Context, tree) error) error
	Close() error
}

// access says whether a call adds to a tree, whose root is then created if need be.
type access bool

const (
	existing access = false
	creating access = true
)

// tree has files, whose names are relative and have slashes.
type tree interface {
	create(name string) (file, error)
	open(name string) (file, error)
	readDir(name string) ([]fs.FileInfo, error)
	mkdirAll(name string) error
	rename(from, to string) error
	remove(name string) error
}

type file interface {
	io.ReaderAt
	io.WriteCloser
	Stat() (fs.FileInfo, error)
	Sync() error
}

const (
	// tempFolder has all unfinished files, so finding leftovers takes no listing of the whole target.
	tempFolder = ".tmp"
	tempPrefix = "warren-"
	// leftoverAge is how long an unfinished file may stay unchanged. Removing one too early only repeats its upload.
	leftoverAge = time.Hour
)

func (b files) put(ctx context.Context, name string, data []byte) error {
	err := b.with(ctx, creating, func(ctx context.Context, t tree) error {
		temp := path.Join(tempFolder, tempPrefix+strings.ToLower(rand.Text()))
		err := b.write(t, temp, data)
		if err == nil {
			err = ctx.Err() // a caller that has left may have changed data
		}
		if err == nil {
			err = inFolder(t, path.Dir(name), func() error { return t.rename(temp, name) })
		}
		if err != nil {
			_ = t.remove(temp) // or else a later sweep does
		}
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return interrupted(errors.New("its directory cannot be created, or was removed meanwhile"))
	}
	return err
}

func (b files) write(t tree, name string, data []byte) error {
	var f file
	err := inFolder(t, tempFolder, func() (err error) {
		f, err = t.create(name)
		return err
	})
	if err != nil {
		return err
	}
	b.sweeper.sweep(t, f)
	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// inFolder calls do, and again if a folder had to be created for it. This saves a round trip in the usual case.
func inFolder(t tree, folder string, do func() error) error {
	if err := do(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := t.mkdirAll(folder); err != nil {
		return err
	}
	return do()
}

// sweeper removes the files that interrupted writers have left.
type sweeper struct {
	mu   sync.Mutex
	last time.Time
}

func (s *sweeper) isDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.last) < leftoverAge {
		return false
	}
	s.last = time.Now()
	return true
}

// sweep reads the target's clock from a file that was just created. What fails is left for the next time.
func (s *sweeper) sweep(t tree, fresh file) {
	if !s.isDue() {
		return
	}
	now, err := fresh.Stat()
	if err != nil || now.ModTime().Unix() <= 0 {
		return
	}
	entries, _ := t.readDir(tempFolder)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix) && now.ModTime().Sub(e.ModTime()).Abs() > leftoverAge {
			_ = t.remove(path.Join(tempFolder, e.Name()))
		}
	}
}

func (b files) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	var data []byte
	err := b.with(ctx, existing, func(_ context.Context, t tree) error {
		f, err := t.open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		size := max(info.Size()-offset, 0)
		if length != All {
			size = min(size, length)
		}
		if size > MaxSize {
			return errTooLarge
		}
		data = make([]byte, size)
		if n, err := f.ReadAt(data, offset); n < len(data) {
			return fmt.Errorf("got %d of %d bytes: %w", n, size, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// list has a page for each directory.
func (b files) list(ctx context.Context, folder, cursor string) (page []Object, more []string, err error) {
	dir := cmp.Or(cursor, folder, ".")
	var entries []fs.FileInfo
	err = b.with(ctx, existing, func(_ context.Context, t tree) (err error) {
		entries, err = t.readDir(dir)
		return err
	})
	if errors.Is(err, ErrNotFound) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch {
		case !isPart(e.Name()): // such as lost+found, which only root may read
		case e.IsDir():
			more = append(more, name)
		case e.Mode().IsRegular():
			page = append(page, Object{Name: name, Size: e.Size(), Modified: e.ModTime()})
		}
	}
	return page, more, nil
}

// remove leaves empty directories, since another writer may be about to use them.
func (b files) remove(ctx context.Context, name string) error {
	return b.with(ctx, existing, func(_ context.Context, t tree) error { return t.remove(name) })
}
