package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// directory is a tree on this machine. Nothing stays open between calls, so a stick can be unmounted or swapped.
type directory struct {
	path     string
	link     *link
	visiting bool
	marked   sync.Once
}

// stuck has the directories with a system call that does not return, as on a dead NFS server.
// They get no further calls, each of which would hold a thread.
var stuck sync.Map

var errStuck = fmt.Errorf("%w: its disk or file server does not respond", ErrUnreachable)

func (d *directory) with(ctx context.Context, a access, do func(context.Context, tree) error) error {
	if _, is := stuck.Load(d.path); is {
		return errStuck
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	patience := 5 * d.link.timeout // a sync shows no progress, and sticks are slow
	silence := time.NewTimer(patience)
	defer silence.Stop()
	result := make(chan error, 1)
	go func() {
		root, err := d.openRoot(a)
		if err == nil {
			err = do(ctx, &localTree{ctx: ctx, root: root, link: d.link, advanced: func() { silence.Reset(patience) }})
			_ = root.Close()
		}
		result <- err
	}()
	select {
	case err := <-result:
		return localError(err)
	case <-ctx.Done():
		return ctx.Err()
	case <-silence.C:
		stuck.Store(d.path, true)
		go func() {
			<-result //nolint:errcheck // the caller has been given errStuck
			stuck.Delete(d.path)
		}()
		return errStuck
	}
}

func (d *directory) openRoot(a access) (*os.Root, error) {
	if err := checkDisk(d.path); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if a == creating && !d.visiting {
		d.marked.Do(func() { markDisk(d.path) })
	}
	root, err := os.OpenRoot(d.path)
	if a == existing || !errors.Is(err, fs.ErrNotExist) {
		return root, err
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return nil, err
	}
	for dir := d.path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		_ = syncDir(os.Open(filepath.Dir(dir))) // those that we may not read were there before
	}
	return os.OpenRoot(d.path)
}

func (d *directory) Close() error { return nil }

func localError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ErrNotFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case isDiskFull(err):
		return errNoRoom
	case errors.Is(err, syscall.ENODEV): // an automount without its disk
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}

var errNoRoom = fmt.Errorf("%w; make room there, or keep fewer backups", ErrFull)

func isDiskFull(err error) bool {
	if runtime.GOOS == "windows" {
		const handleDiskFull, diskFull = syscall.Errno(39), syscall.Errno(112)
		return errors.Is(err, handleDiskFull) || errors.Is(err, diskFull)
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// localTree is a directory during one call. It uses no links, owners or attributes, which FAT lacks.
type localTree struct {
	ctx      context.Context
	root     *os.Root
	link     *link
	advanced func()
}

func (t *localTree) create(name string) (file, error) {
	f, err := t.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return localFile{f, t}, err
}

func (t *localTree) open(name string) (file, error) {
	f, err := t.root.Open(name)
	return localFile{f, t}, err
}

func (t *localTree) readDir(name string) ([]fs.FileInfo, error) {
	dir, err := t.root.Open(name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.Readdir(0)
}

func (t *localTree) mkdirAll(name string) error {
	err := t.root.MkdirAll(name, 0o700)
	for ; err == nil && name != "."; name = path.Dir(name) {
		err = t.syncParent(name)
	}
	return err
}

func (t *localTree) rename(from, to string) error {
	if err := t.root.Rename(from, to); err != nil {
		return err
	}
	// Without a journal, a power cut could bring back the old name, and its removal would free the object's blocks.
	if err := t.syncParent(from); err != nil {
		return err
	}
	return t.syncParent(to)
}

// remove is durable, so that no power cut brings back a backup whose data was removed after it.
func (t *localTree) remove(name string) error {
	if err := t.root.Remove(name); err != nil {
		return err
	}
	return t.syncParent(name)
}

func (t *localTree) syncParent(name string) error { return syncDir(t.root.Open(path.Dir(name))) }

// syncDir syncs and closes a directory that was just opened. Windows and some file servers cannot sync one.
func syncDir(dir *os.File, err error) error {
	if err != nil {
		return err
	}
	defer dir.Close()
	err = dir.Sync()
	if runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// localFile obeys the limit on bandwidth, since a directory may be on a file server.
type localFile struct {
	*os.File
	tree *localTree
}

func (f localFile) Write(p []byte) (int, error) { return f.transfer(f.tree.link.up, p, f.File.Write) }

// ReadAt implements io.ReaderAt.
func (f localFile) ReadAt(p []byte, offset int64) (int, error) {
	return f.transfer(f.tree.link.down, p, io.NewSectionReader(f.File, offset, int64(len(p))).Read)
}

func (f localFile) transfer(m meter, p []byte, do func([]byte) (int, error)) (int, error) {
	return m.transfer(f.tree.ctx, p, func(portion []byte) (int, error) {
		f.tree.advanced()
		return do(portion)
	})
}
