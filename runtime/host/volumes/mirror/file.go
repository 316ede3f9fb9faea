//go:build linux

package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/sys/unix"
)

// chunk is how much is copied or compared at once.
const chunk = 1 << 20

// file updates the copy of anything but a directory.
func (p *pass) file(ctx context.Context, e *Entry, in *folder) error {
	id := file{uint64(e.Stat.Dev), e.Stat.Ino}
	c := p.Memory.files[id]
	if c != nil && !e.Is(c.kind) { // its inode number was reused
		c = nil
	}
	if c != nil {
		there, err := p.relink(c, id, e, in)
		if err != nil {
			return err
		}
		if !there {
			c = nil
		} else if c.pass == p.Memory.pass || c.is(&e.Stat) { // another name of a file that this pass has seen, or an unchanged file
			c.pass, c.path = p.Memory.pass, e.Path
			return nil
		} else if !e.Is(unix.S_IFREG) { // the inode number may have been reused, and creating it again is cheap
			c = nil
		}
	}
	p.stats.Changed++
	made, err := p.copy(ctx, e, in, c != nil)
	if errors.Is(err, unix.EEXIST) { // of an earlier pass, or of an attempt that found the file replaced
		if err = remove(in.fd, e.name); err == nil {
			made, err = p.copy(ctx, e, in, false)
		}
	}
	if err != nil {
		return err
	}
	if other := p.Memory.copies[made]; other != id && p.Memory.files[other] != nil && p.Memory.files[other].ino == made {
		delete(p.Memory.files, other)
	}
	p.Memory.copies[made] = id
	st := &e.Stat
	p.Memory.files[id] = &copied{
		kind: st.Mode & unix.S_IFMT, size: st.Size, mtime: st.Mtim, ctime: st.Ctim, settled: p.hasChangeTimes && before(st.Ctim, p.began),
		path: e.Path, ino: made, pass: p.Memory.pass,
	}
	return nil
}

func before(a, b unix.Timespec) bool { return a.Sec < b.Sec || a.Sec == b.Sec && a.Nsec < b.Nsec }

func (c *copied) is(st *unix.Stat_t) bool {
	return c.settled && c.size == st.Size && c.mtime == st.Mtim && c.ctime == st.Ctim
}

// relink gives the copy of a file the file's present name, and reports whether there is a copy. So a renamed file, like the logs of databases, costs
// nothing more.
func (p *pass) relink(c *copied, id file, e *Entry, in *folder) (bool, error) {
	if p.Memory.copies[c.ino] != id {
		return false, nil
	}
	// Nothing but a visit of its path changes a name in the copy, so an untouched file costs only the walk.
	isUntouched := c.pass == p.Memory.pass-1 && c.path == e.Path && c.is(&e.Stat)
	if isUntouched && !in.fresh {
		return true, nil
	}
	var st unix.Stat_t
	if !in.fresh {
		if err := unix.Fstatat(in.fd, e.name, &st, unix.AT_SYMLINK_NOFOLLOW); err == nil && st.Ino == c.ino && st.Dev == p.dev {
			return true, nil
		}
	}
	fd, err := p.find(c.path)
	if err != nil {
		return false, nil //nolint:nilerr // it is gone, and will be created again
	}
	defer unix.Close(fd) //nolint:errcheck // only a name
	if err := unix.Fstat(fd, &st); err != nil || st.Ino != c.ino || st.Dev != p.dev || !e.Is(st.Mode&unix.S_IFMT) {
		return false, err
	}
	if err := remove(in.fd, e.name); err != nil {
		return false, err
	}
	if err := unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), in.fd, e.name, unix.AT_SYMLINK_FOLLOW); errors.Is(err, unix.ENOENT) {
		return false, nil // it was in a directory that had this name
	} else if err != nil {
		return false, fmt.Errorf("link it to /%s: %w", c.path, err)
	}
	return true, nil
}

// find opens a path in the copy without following symbolic links, which tasks control.
func (p *pass) find(path string) (fd int, err error) {
	fd = p.at[0].fd
	for i, name := range strings.Split(path, "/") {
		next, err := unix.Openat(fd, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if i > 0 {
			_ = unix.Close(fd)
		}
		if err != nil {
			return -1, err
		}
		fd = next
	}
	return fd, nil
}

// copy creates or updates the copy of a file, and returns its inode.
func (p *pass) copy(ctx context.Context, e *Entry, in *folder, there bool) (uint64, error) {
	var st unix.Stat_t
	if e.Is(unix.S_IFREG) {
		from, err := e.Open()
		if err != nil {
			return 0, err
		}
		defer unix.Close(from) //nolint:errcheck // it was read only
		flags := unix.O_RDWR | unix.O_NOFOLLOW | unix.O_CLOEXEC
		if !there {
			flags |= unix.O_CREAT | unix.O_EXCL
		}
		to, err := unix.Openat(in.fd, e.name, flags, 0o600)
		if err != nil {
			return 0, err
		}
		err = unix.Fstat(to, &st)
		if err == nil {
			err = p.data(ctx, from, to, e, there)
		}
		if err == nil {
			err = attributes(e, &st, xattrFile{fd: from}, in.fd, e.name, xattrFile{fd: to})
		}
		if closed := unix.Close(to); err == nil {
			err = closed // some file systems report write errors only here
		}
		return st.Ino, err
	}
	if err := makeSpecial(e, in.fd); err != nil {
		return 0, err
	}
	if err := unix.Fstatat(in.fd, e.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return 0, err
	}
	return st.Ino, attributes(e, &st, e.xattrFile(), in.fd, e.name, xattrPath(in.fd, e.name))
}

// makeSpecial creates a file without data.
func makeSpecial(e *Entry, dir int) error {
	if e.Is(unix.S_IFLNK) {
		to, err := e.Target()
		if err != nil {
			return err
		}
		return unix.Symlinkat(to, dir, e.name)
	}
	return unix.Mknodat(dir, e.name, e.Stat.Mode&unix.S_IFMT|0o600, int(e.Stat.Rdev))
}

// data copies the content of a file. What the copy has already is compared, and written only where it differs: a table of 10 GB may have changed in
// one place.
func (p *pass) data(ctx context.Context, from, to int, e *Entry, there bool) error {
	size := e.Stat.Size
	if !p.Last {
		AwaitWrites(from)
	}
	if there { // a longer file cannot become a clone; the rest is kept in case cloning fails
		if err := unix.Ftruncate(to, size); err != nil {
			return err
		}
	}
	if !p.noReflink {
		switch err := p.Memory.cloner.Update(ctx, to, from); {
		case err == nil:
			p.stats.Shared += size
			return nil
		case errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.EIO):
			return err
		case errors.Is(err, unix.EOPNOTSUPP):
			p.noReflink = true
		}
	}
	if !there && e.Stat.Blocks*512 >= size {
		return p.copyNew(ctx, from, to, 0, size)
	}
	if !there {
		if err := unix.Ftruncate(to, size); err != nil {
			return err
		}
	}
	for at := int64(0); at < size; {
		data, hole := nextSegment(from, at, size)
		if there && data > at {
			if err := p.punchHole(ctx, from, to, at, data); err != nil {
				return err
			}
		}
		work := p.copyNew
		if there {
			work = p.copyChanged
		}
		if err := work(ctx, from, to, data, hole); err != nil {
			return err
		}
		at = hole
	}
	return nil
}

// nextSegment returns the start and end of the next data in a file. On file systems without holes everything is data.
func nextSegment(fd int, at, size int64) (data, hole int64) {
	data, err := unix.Seek(fd, at, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return size, size
	}
	if err != nil {
		return at, size
	}
	if hole, err = unix.Seek(fd, data, unix.SEEK_HOLE); err != nil {
		hole = size
	}
	return min(data, size), min(hole, size)
}

// punchHole makes a hole in the copy where the file has one now.
func (p *pass) punchHole(ctx context.Context, from, to int, at, end int64) error {
	err := unix.Fallocate(to, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, end-at)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return p.copyChanged(ctx, from, to, at, end)
	}
	return err
}

// copyNew copies a range that the copy does not have, in the kernel if possible. It ends early if the file has become shorter.
func (p *pass) copyNew(ctx context.Context, from, to int, at, end int64) error {
	for at < end {
		if err := ctx.Err(); err != nil {
			return err
		}
		in, out := at, at
		n, err := unix.CopyFileRange(from, &in, to, &out, int(min(end-at, 16*chunk)), 0)
		switch {
		case errors.Is(err, unix.EXDEV) || errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL):
			return p.copyChanged(ctx, from, to, at, end)
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return nil
		}
		at += int64(n)
		p.stats.Read += int64(n)
		p.stats.Written += int64(n)
		p.reportProgress()
	}
	return nil
}

// copyChanged compares a range with the copy, and writes the blocks that differ.
func (p *pass) copyChanged(ctx context.Context, from, to int, at, end int64) error {
	if p.buf[0] == nil {
		p.buf = [2][]byte{make([]byte, chunk), make([]byte, chunk)}
	}
	for at < end {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := read(from, p.buf[0][:min(end-at, chunk)], at)
		if err != nil || n == 0 {
			return err
		}
		is := p.buf[0][:n]
		m, err := read(to, p.buf[1][:n], at)
		if err != nil {
			return err
		}
		if !bytes.Equal(is, p.buf[1][:m]) {
			if err := write(to, is, at); err != nil {
				return err
			}
			p.stats.Written += int64(n)
		}
		at += int64(n)
		p.stats.Read += int64(n)
		p.reportProgress()
	}
	return nil
}

// read fills a buffer, up to the end of the file.
func read(fd int, buf []byte, at int64) (done int, err error) {
	for done < len(buf) {
		n, err := unix.Pread(fd, buf[done:], at+int64(done))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n == 0 {
			return done, err
		}
		done += n
	}
	return done, nil
}

func write(fd int, data []byte, at int64) error {
	for len(data) > 0 {
		n, err := unix.Pwrite(fd, data, at)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return io.ErrShortWrite
		}
		data, at = data[n:], at+int64(n)
	}
	return nil
}
