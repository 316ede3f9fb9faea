//go:build linux

package mirror

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Entry is a file or directory in a tree. It is valid until the function that gets it returns.
type Entry struct {
	Path string // within the tree; "" is the root
	Stat unix.Stat_t

	dir    int         // open directory that contains it
	name   string      // in that directory
	fd     int         // of an open directory, otherwise -1
	remote *remoteInfo // of an entry on another machine
}

// remoteInfo is what another machine has sent about an entry besides Stat.
type remoteInfo struct {
	target string
	xattrs map[string][]byte
}

// ErrGone is returned for an entry that has disappeared since it was visited. Walk ignores this error of its functions.
var ErrGone = errors.New("it is gone")

// errReplaced is returned if the name belongs to another file now.
var errReplaced = errors.New("it was replaced in the meantime")

func asGone(err error) error {
	if errors.Is(err, unix.ENOENT) {
		return ErrGone
	}
	return err
}

// Is reports whether the entry has a type like unix.S_IFDIR.
func (e *Entry) Is(kind uint32) bool { return e.Stat.Mode&unix.S_IFMT == kind }

// Target returns the target of a symbolic link.
func (e *Entry) Target() (string, error) {
	if e.remote != nil {
		return e.remote.target, nil
	}
	to, err := readlink(e.dir, e.name)
	if errors.Is(err, unix.EINVAL) { // it is no longer a link
		return "", errReplaced
	}
	return to, asGone(err)
}

// Xattrs returns the extended attributes, like capabilities and access lists.
func (e *Entry) Xattrs() (map[string][]byte, error) {
	all, err := e.xattrFile().all()
	return all, asGone(err)
}

func (e *Entry) xattrFile() xattrFile {
	if e.fd >= 0 {
		return xattrFile{fd: e.fd}
	}
	return xattrPath(e.dir, e.name)
}

// Open opens a file without following links, and without blocking on a pipe: writers of the tree may replace the file by anything.
func (e *Entry) Open() (int, error) {
	const flags = unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
	fd, err := unix.Openat(e.dir, e.name, flags|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only the owner and root may use O_NOATIME
		fd, err = unix.Openat(e.dir, e.name, flags, 0)
	}
	if errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ENXIO) {
		return -1, errReplaced
	}
	if err != nil {
		return -1, asGone(err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Ino != e.Stat.Ino || st.Dev != e.Stat.Dev {
		_ = unix.Close(fd)
		return -1, errors.Join(err, errReplaced)
	}
	return fd, nil
}

// walker walks a tree.
type walker struct {
	visit, leave func(*Entry) error
	known        Known
	buf          []byte
}

// Walk calls visit for everything in a tree, directories before their content, sorted by name. It calls leave, which may be nil, for each directory
// after its content. Others may write to the tree meanwhile: entries that disappear are skipped, and symbolic links are not followed.
func Walk(ctx context.Context, top string, visit, leave func(*Entry) error) error {
	return (&walker{visit: visit, leave: leave}).walk(ctx, top)
}

// Known is what the caller of a walk knows about a directory that it has just visited. Paths are those of its entries,
// in order, or nil if they have to be read. Unless skip is nil, it is asked before each entry is looked at.
type Known func(dir *Entry) (paths []string, skip func(path string) bool)

// WalkUnknown is like Walk, but spares the file system the questions to which the caller has the answer.
func WalkUnknown(ctx context.Context, top string, visit func(*Entry) error, known Known) error {
	return (&walker{visit: visit, known: known}).walk(ctx, top)
}

func (w *walker) walk(ctx context.Context, top string) error {
	top, err := filepath.EvalSymlinks(top)
	if err != nil {
		return err
	}
	w.buf = make([]byte, 64<<10)
	return w.entry(ctx, unix.AT_FDCWD, top, "")
}

// entry visits a name, again if it has become another file meanwhile.
func (w *walker) entry(ctx context.Context, dir int, name, at string) error {
	for tries := 0; ; tries++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		e := &Entry{Path: at, dir: dir, name: name, fd: -1}
		err := asGone(unix.Fstatat(dir, name, &e.Stat, unix.AT_SYMLINK_NOFOLLOW))
		switch {
		case err != nil:
		case e.Is(unix.S_IFDIR):
			err = w.directory(ctx, e)
		default:
			err = w.visit(e)
		}
		switch {
		case at != "" && errors.Is(err, ErrGone):
			return nil
		case !errors.Is(err, errReplaced) || tries == 100:
			return err
		}
	}
}

func (w *walker) directory(ctx context.Context, e *Entry) error {
	fd, err := unix.Openat(e.dir, e.name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return errReplaced
	}
	if err != nil {
		return asGone(err)
	}
	defer unix.Close(fd) //nolint:errcheck // it was read only
	e.fd = fd
	if err := unix.Fstat(fd, &e.Stat); err != nil {
		return err
	}
	if err := w.visit(e); err != nil {
		return err
	}
	var paths []string
	var skip func(string) bool
	if w.known != nil {
		paths, skip = w.known(e)
	}
	if paths == nil {
		paths, err = list(fd, w.buf)
		for i, name := range paths {
			paths[i] = path.Join(e.Path, name)
		}
	}
	if err != nil && !errors.Is(err, unix.ENOENT) { // the directory was removed
		return fmt.Errorf("read %s: %w", e.Path, err)
	}
	for _, at := range paths {
		if skip != nil && skip(at) {
			continue
		}
		if err := w.entry(ctx, fd, path.Base(at), at); err != nil {
			return err
		}
	}
	if w.leave == nil {
		return nil
	}
	return w.leave(e)
}

// list returns the sorted names in an open directory.
func list(fd int, buf []byte) (names []string, err error) {
	for {
		n, err := unix.ReadDirent(fd, buf)
		if err != nil || n == 0 {
			slices.Sort(names)
			return names, err
		}
		_, _, names = unix.ParseDirent(buf[:n], -1, names)
	}
}

func readlink(dir int, name string) (string, error) {
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(dir, name, buf)
	return string(buf[:max(n, 0)]), err
}
