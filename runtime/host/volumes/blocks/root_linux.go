package blocks

import (
	"errors"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// root reaches the names in a tree. Unlike os.Root it follows no symbolic link at all, since tasks control them.
type root struct {
	names []string // of the directories that are open below the top
	fds   []int    // the top, and those
}

func openRoot(dir string) (*root, error) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return &root{fds: []int{fd}}, nil
}

func (r *root) close() {
	r.ascend(0)
	_ = unix.Close(r.fds[0])
}

func (r *root) ascend(depth int) {
	for _, fd := range r.fds[depth+1:] {
		_ = unix.Close(fd)
	}
	r.names, r.fds = r.names[:depth], r.fds[:depth+1]
}

// locate returns the directory that has a path, and the name in it. The directory stays open until the next call.
func (r *root) locate(path string) (dir int, name string, err error) {
	if path == "" {
		return r.fds[0], ".", nil
	}
	names := strings.Split(path, "/")
	name, names = names[len(names)-1], names[:len(names)-1]
	depth := 0
	for depth < min(len(names), len(r.names)) && names[depth] == r.names[depth] {
		depth++
	}
	r.ascend(depth)
	for ; depth < len(names); depth++ {
		fd, err := unix.Openat(r.fds[depth], names[depth], unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return -1, "", err
		}
		r.names, r.fds = append(r.names, names[depth]), append(r.fds, fd)
	}
	return r.fds[depth], name, nil
}

// open opens a regular file. Unless inode is 0, a file with another inode counts as gone.
func (r *root) open(path string, flags int, inode uint64) (*os.File, error) {
	dir, name, err := r.locate(path)
	if err != nil {
		return nil, err
	}
	flags |= unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
	fd, err := unix.Openat(dir, name, flags|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only the owner and root may use O_NOATIME
		fd, err = unix.Openat(dir, name, flags, 0)
	}
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	replaced := st.Mode&TypeMask != TypeFile || inode != 0 && st.Ino != inode
	if err == nil && replaced {
		err = unix.ENOENT
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "/"+path), nil
}

// hasSizeAndTime reports whether a file has those of its entry.
func (r *root) hasSizeAndTime(e *Entry) bool {
	dir, name, err := r.locate(e.Path)
	var st unix.Stat_t
	if err != nil || unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return false
	}
	return st.Size == e.Size && e.Mtime == Time{st.Mtim.Sec, st.Mtim.Nsec}
}

// isGone reports whether an error of root means that a path leads to nothing, or to something of another type.
func isGone(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	switch errno {
	case unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ENXIO:
		return true
	}
	return false
}

// tempFile creates a file without a name, which no crash leaves behind.
func tempFile(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if !errors.Is(err, unix.EOPNOTSUPP) {
		return f, err
	}
	if f, err = os.CreateTemp(dir, ".blocks-"); err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}
