//go:build linux

// Package mirror makes a copy of a directory tree, to which others may be writing.
//
// While they do, a copy is inconsistent. So there are several passes, each of which only copies what has changed since the one before, and the last
// one runs while nobody writes:
//
//	m := &mirror.Memory{}
//	mirror.Pass(ctx, from, to, mirror.Options{Memory: m})             // until little changes
//	mirror.Pass(ctx, from, to, mirror.Options{Memory: m, Last: true}) // frozen
//	mirror.Sync(to)
package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
)

// Options are the options of a pass.
type Options struct {
	// Memory is the state of the passes before this one, which it updates. Without it, everything in the copy is created again.
	Memory *Memory
	// Last means that no pass follows. Then nothing is recorded for that, which saves a sync of the source.
	Last bool
	// Progress is called from time to time.
	Progress func(Stats)

	unmapped bool // for tests without mapped files, which need no sync
}

// Stats is what a pass has found and done.
type Stats struct {
	Files int   // of any type, including directories
	Bytes int64 // in regular files, including holes
	// Changed is the number of files that have changed since the last pass, Read the bytes read of them, Written the bytes that differed in the copy,
	// and Shared the bytes that the copy shares with them on disk, without reading or writing them.
	Changed               int
	Read, Written, Shared int64
}

// Memory is the state of all passes from one source to one copy, which nobody else may change.
type Memory struct {
	pass   int
	cloner *reflink.Cloner
	files  map[file]*copied
	copies map[uint64]file // by the inode of the copy, to notice that an inode number was reused
}

// file identifies a file while it exists, whatever its names are.
type file struct{ dev, ino uint64 }

// copied is the state of a file at its last copy.
type copied struct {
	kind         uint32
	size         int64
	mtime, ctime unix.Timespec
	settled      bool // later writes would have changed these times

	path string // one of the names of the copy
	ino  uint64
	pass int
}

// pass is a running pass.
type pass struct {
	Options
	stats          Stats
	reportedAt     time.Time
	began          unix.Timespec
	hasChangeTimes bool // the source records the time of each change
	noReflink      bool // the file system of the copy does not support clones
	buf            [2][]byte
	top            string // root of the copy
	dev            uint64 // its device
	at             []folder
}

// folder is an open directory of the copy.
type folder struct {
	fd    int
	fresh bool // created by this pass
	names map[string]bool
}

// Pass makes the tree to a copy of from, with owners, modes, times, extended attributes, links, holes, pipes and devices. The copy is on disk after
// Sync.
func Pass(ctx context.Context, from, to string, o Options) (Stats, error) {
	if o.Memory == nil {
		o.Memory, o.Last = &Memory{}, true
	}
	if o.Memory.files == nil {
		o.Memory.files, o.Memory.copies = map[file]*copied{}, map[uint64]file{}
		o.Memory.cloner = &reflink.Cloner{}
	}
	o.Memory.pass++
	p := &pass{Options: o, top: to}
	defer func() {
		for _, f := range p.at {
			_ = unix.Close(f.fd)
		}
	}()
	if err := p.begin(from); err != nil {
		return p.stats, err
	}
	err := Walk(ctx, from, func(e *Entry) error { return withPath(e, p.visit(ctx, e)) }, func(e *Entry) error { return withPath(e, p.leave(e)) })
	if err == nil && !o.Last {
		o.Memory.forget()
	}
	return p.stats, err
}

// forget removes files that the last pass has not seen.
func (m *Memory) forget() {
	clear(m.copies)
	for id, c := range m.files {
		if c.pass == m.pass {
			m.copies[c.ino] = id
		} else {
			delete(m.files, id)
		}
	}
}

func withPath(e *Entry, err error) error {
	if err == nil || errors.Is(err, ErrGone) || errors.Is(err, errReplaced) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("copy %s: %w", filepath.Join("/", e.Path), err)
}

// begin determines from when on changes are noticed. A mapped page that has been written to may be written to again without a change of times until
// the kernel has written it back. So everything is synced first, and files that change after that are checked again in the next pass.
func (p *pass) begin(from string) error {
	if p.Last {
		return nil
	}
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &p.began); err != nil {
		return err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(from, &fs); err != nil {
		return fmt.Errorf("inspect %s: %w", from, err)
	}
	p.hasChangeTimes = fs.Type != unix.TMPFS_MAGIC // pages in memory are never written back
	if p.unmapped {
		return nil
	}
	return Sync(from)
}

// Sync syncs the file system of a directory.
func Sync(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// CanReflink reports whether a copy in one directory can share its data on disk with files in another one, so that it takes neither time nor space.
func CanReflink(from, to string) bool {
	var a, b unix.Stat_t
	if unix.Stat(from, &a) != nil || unix.Stat(to, &b) != nil || a.Dev != b.Dev {
		return false
	}
	one, err := os.CreateTemp(to, ".shares-")
	if err != nil {
		return false
	}
	defer func() { _ = errors.Join(one.Close(), os.Remove(one.Name())) }()
	two, err := os.CreateTemp(to, ".shares-")
	if err != nil {
		return false
	}
	defer func() { _ = errors.Join(two.Close(), os.Remove(two.Name())) }()
	_, err = one.WriteString("x")
	return err == nil && unix.IoctlFileClone(int(two.Fd()), int(one.Fd())) == nil
}

// reportProgress calls Progress, at most ten times a second.
func (p *pass) reportProgress() {
	if p.Progress != nil && time.Since(p.reportedAt) > 100*time.Millisecond {
		p.reportedAt = time.Now()
		p.Progress(p.stats)
	}
}

func (p *pass) visit(ctx context.Context, e *Entry) error {
	p.reportProgress()
	if e.Is(unix.S_IFDIR) {
		return p.enter(e)
	}
	in := &p.at[len(p.at)-1]
	if err := p.file(ctx, e, in); err != nil {
		return err
	}
	in.names[e.name] = true
	p.stats.Files++
	if e.Is(unix.S_IFREG) {
		p.stats.Bytes += e.Stat.Size
	}
	return nil
}

// enter opens or creates the copy of a directory. Only root can access it before it is complete.
func (p *pass) enter(e *Entry) error {
	dir, name := unix.AT_FDCWD, p.top
	if len(p.at) > 0 {
		dir, name = p.at[len(p.at)-1].fd, e.name
	}
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	f := folder{names: map[string]bool{}}
	var err error
	f.fd, err = unix.Openat(dir, name, flags, 0)
	if err != nil {
		f.fresh = true
		if err := errors.Join(remove(dir, name), unix.Mkdirat(dir, name, 0o700)); err != nil {
			return err
		}
		if f.fd, err = unix.Openat(dir, name, flags, 0); err != nil {
			return err
		}
	}
	if len(p.at) == 0 {
		var st unix.Stat_t
		if err := unix.Fstat(f.fd, &st); err != nil {
			return errors.Join(err, unix.Close(f.fd))
		}
		p.dev = st.Dev
	}
	p.at = append(p.at, f)
	return nil
}

// leave removes what the copy of a directory should not have. It sets the times last, since all of that changes them.
func (p *pass) leave(e *Entry) error {
	f := p.at[len(p.at)-1]
	p.at = p.at[:len(p.at)-1]
	defer unix.Close(f.fd) //nolint:errcheck // it was read only
	if !f.fresh {
		names, err := list(f.fd, make([]byte, 32<<10))
		if err != nil {
			return err
		}
		for _, name := range names {
			if !f.names[name] {
				if err := remove(f.fd, name); err != nil {
					return err
				}
			}
		}
	}
	p.stats.Files++
	dir, name := unix.AT_FDCWD, p.top
	if len(p.at) > 0 {
		in := &p.at[len(p.at)-1]
		in.names[e.name] = true
		dir, name = in.fd, e.name
	}
	var st unix.Stat_t
	if err := unix.Fstat(f.fd, &st); err != nil {
		return err
	}
	return attributes(e, &st, e.xattrFile(), dir, name, xattrFile{fd: f.fd})
}

// attributes gives a copy, whose present state is in is, everything that a file has besides its data. The owner is set first, since that clears
// capabilities and some bits of the mode.
func attributes(e *Entry, is *unix.Stat_t, of xattrFile, dir int, name string, to xattrFile) error {
	owned := is.Uid == e.Stat.Uid && is.Gid == e.Stat.Gid
	if !owned {
		if err := unix.Fchownat(dir, name, int(e.Stat.Uid), int(e.Stat.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return fmt.Errorf("set owner: %w", err)
		}
	}
	become := func() (bool, error) { return to.copyFrom(of) }
	if e.remote != nil {
		become = func() (bool, error) { return to.replaceAll(e.remote.xattrs) }
	}
	changed, err := become()
	if err != nil {
		return err
	}
	if !e.Is(unix.S_IFLNK) && (!owned || changed || is.Mode != e.Stat.Mode) {
		if err := unix.Fchmodat(dir, name, e.Stat.Mode&0o7777, 0); err != nil {
			return fmt.Errorf("set mode: %w", err)
		}
	}
	return unix.UtimesNanoAt(dir, name, []unix.Timespec{e.Stat.Atim, e.Stat.Mtim}, unix.AT_SYMLINK_NOFOLLOW)
}

// remove removes a name recursively. It is no error if it does not exist.
func remove(dir int, name string) error {
	err := unix.Unlinkat(dir, name, 0)
	if err == nil || errors.Is(err, unix.ENOENT) {
		return nil
	}
	if !errors.Is(err, unix.EISDIR) && !errors.Is(err, unix.EPERM) {
		return err
	}
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd) //nolint:errcheck // it was read only
	names, err := list(fd, make([]byte, 32<<10))
	for _, n := range names {
		err = errors.Join(err, remove(fd, n))
	}
	return errors.Join(err, unix.Unlinkat(dir, name, unix.AT_REMOVEDIR))
}
