package shares

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Open opens a directory of a share, and creates it if it does not exist: then it belongs to the user, if the server allows that. Symbolic links
// cannot lead out of the share.
func (t *Table) Open(ctx context.Context, id, path string, uid, gid int) (*os.File, error) {
	type opened struct {
		fd  int
		err error
	}
	done := make(chan opened, 1)
	go func() {
		fd, err := openBelow(t.Path(id), path)
		if errors.Is(err, unix.ENOENT) {
			if err = makeBelow(t.Path(id), path, uid, gid); err == nil {
				fd, err = openBelow(t.Path(id), path)
			}
		}
		done <- opened{fd, err}
	}()
	ctx, cancel := context.WithTimeout(ctx, t.patience)
	defer cancel()
	select {
	case o := <-done:
		if o.err != nil {
			return nil, fmt.Errorf("directory %q on the server: %w", path, o.err)
		}
		return os.NewFile(uintptr(o.fd), path), nil
	case <-ctx.Done():
		go func() {
			if o := <-done; o.err == nil {
				_ = unix.Close(o.fd)
			}
		}()
		return nil, errors.New("the server does not answer")
	}
}

func openBelow(top, path string) (int, error) {
	dir, err := unix.Open(top, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return dir, err
	}
	if err = checkMounted(dir); err == nil && path == "" {
		return dir, nil
	}
	defer func() { _ = unix.Close(dir) }()
	if err != nil {
		return -1, err
	}
	return unix.Openat2(dir, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS})
}

// checkMounted returns an error if the share was unmounted, since tasks would then write to the directory below it.
func checkMounted(dir int) error {
	var s unix.Statx_t
	err := unix.Statx(dir, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &s)
	if err == nil && s.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return errors.New("it was unmounted outside of warren")
	}
	return nil // kernels before 5.8 do not report it
}

// makeBelow creates a directory through a mount of its own, since the one that this machine sees is read-only.
func makeBelow(top, path string, uid, gid int) error {
	fd, err := unix.OpenTree(unix.AT_FDCWD, top, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
		err = unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
	}
	if errors.Is(err, unix.ENOSYS) {
		return errors.New("it does not exist; create it on the server, since this kernel is too old for that")
	} else if err != nil {
		return err
	}
	root, err := os.OpenRoot(fmt.Sprintf("/proc/self/fd/%d", fd))
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := root.MkdirAll(path, 0o755); err != nil {
		return err
	}
	_ = root.Chown(path, uid, gid) // fails on a server that maps all users to nobody
	return nil
}
