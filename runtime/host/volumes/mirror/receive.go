//go:build linux

package mirror

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/store/durable"
)

// Copy is a copy of a tree on another machine. Its passes may be interrupted.
type Copy struct {
	// Dir has the tree, and Notes what is known of it; both must be on the same file system.
	Dir, Notes string
}

// Names in Notes. If the list is missing, a pass was killed, and the blocks are read again.
const (
	noteSeed = "seed"
	noteList = "list"
	noteNext = "list.new"
)

// receiver is a running pass.
type receiver struct {
	*pass
	f      *frames
	seed   uint64
	old    cursor
	next   *frames // the list for the next pass
	folder string  // that was entered last
	// current is the file that is being written, with its blocks.
	current   *fileBlocks
	oldBlocks []block // of current, from the previous pass
	entry     *Entry
	fd        int
}

// Receive makes one pass. The other end of conn is Send on the other machine. After the last pass, during which nobody wrote there, the copy is
// complete. It is on disk when Receive returns.
func (c Copy) Receive(ctx context.Context, conn io.ReadWriter, o Options) (s Stats, err error) {
	if err := errors.Join(os.MkdirAll(c.Notes, 0o700), os.MkdirAll(c.Dir, 0o700)); err != nil {
		return s, err
	}
	seed, err := c.seed()
	if err != nil {
		return s, err
	}
	if err := c.scan(ctx, seed); err != nil {
		return s, fmt.Errorf("scan the copy: %w", err)
	}
	old, file, err := openList(filepath.Join(c.Notes, noteList))
	if err != nil {
		return s, err
	}
	defer file.Close()
	next, err := os.Create(filepath.Join(c.Notes, noteNext))
	if err != nil {
		return s, err
	}
	defer next.Close()
	r := &receiver{pass: &pass{Options: o, top: c.Dir}, f: framesOver(conn), seed: seed, old: cursor{listReader: *old}, fd: -1, next: &frames{out: bufio.NewWriterSize(next, 64<<10)}}
	if err := r.sendHello(c, seed); err != nil {
		return s, err
	}
	if err := os.Remove(filepath.Join(c.Notes, noteList)); err != nil { // until this pass ends, the content of the copy is unknown
		return s, err
	}
	if err := durable.SyncDir(c.Notes); err != nil { // also after a power cut
		return s, err
	}
	if err = r.run(ctx); errors.Is(err, errCopyChanged) {
		return r.stats, errors.Join(err, r.close()) // without a list the next pass scans the copy
	}
	return r.stats, errors.Join(err, r.close(), c.commit(next))
}

// commit syncs the copy, and then installs the list that describes it.
func (c Copy) commit(next *os.File) error {
	if err := Sync(c.Notes); err != nil {
		return err
	}
	return os.Rename(next.Name(), filepath.Join(c.Notes, noteList))
}

func (c Copy) seed() (uint64, error) {
	at := filepath.Join(c.Notes, noteSeed)
	if b, err := os.ReadFile(at); err == nil && len(b) == 8 {
		return binary.LittleEndian.Uint64(b), nil
	}
	seed := rand.Uint64()
	if err := os.Remove(filepath.Join(c.Notes, noteList)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	return seed, os.WriteFile(at, binary.LittleEndian.AppendUint64(nil, seed), 0o600)
}

// sendHello sends the request, and in the background what is known, while the reply arrives already.
func (r *receiver) sendHello(c Copy, seed uint64) error {
	last := byte(0)
	if r.Last {
		last = 1
	}
	if _, err := r.f.out.Write(binary.LittleEndian.AppendUint64(append([]byte(format), last), seed)); err != nil {
		return err
	}
	known, err := os.Open(filepath.Join(c.Notes, noteList))
	if err != nil {
		return err
	}
	go func() {
		defer known.Close()
		if _, err := io.Copy(r.f.out, known); err == nil { // if it fails, the reply does, too
			_ = r.f.out.Flush()
		}
	}()
	return nil
}

func (r *receiver) run(ctx context.Context) error {
	for {
		kind, m, err := r.f.get()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if kind != msgBlock && kind != msgHole {
			if err := r.finishFile(); err != nil {
				return err
			}
		}
		if kind == msgEnd {
			return nil
		}
		if err := r.handle(kind, m); err != nil {
			return err
		}
		r.reportProgress()
	}
}

func (r *receiver) handle(kind byte, m *Reader) error {
	if kind != msgError && kind != msgDirectory && len(r.at) == 0 {
		return errFrame
	}
	if !r.staysInside(kind, *m) {
		return fmt.Errorf("%w: a name in /%s leads elsewhere", errFrame, r.folder)
	}
	switch kind {
	case msgError:
		return fmt.Errorf("source node: %s", m.Left)
	case msgDirectory:
		e := &Entry{name: m.Text(), fd: -1}
		if m.Err != nil {
			return m.Err
		}
		if len(r.at) > 0 {
			r.folder = path.Join(r.folder, e.name)
		}
		if _, err := r.old.find(r.folder); err != nil { // a file of that name is removed
			return err
		}
		return r.enter(e)
	case msgLeave:
		e, err := m.entry()
		if err != nil {
			return err
		}
		if err := r.old.skipBelow(r.folder); err != nil { // files that were not mentioned are removed
			return err
		}
		if r.folder = path.Dir(r.folder); r.folder == "." {
			r.folder = ""
		}
		return r.leave(e)
	case msgSame:
		return r.same(m.Text())
	case msgFile:
		return r.file(m)
	case msgBlock:
		return r.block(m)
	case msgHole:
		return r.hole(m)
	case msgLink:
		return r.link(m.Text(), m.Text())
	case msgOther:
		return r.other(m)
	}
	return fmt.Errorf("%w: %q", errFrame, kind)
}

// in returns the directory that was entered last, and records a name in it.
func (r *receiver) in(name string) int {
	f := &r.at[len(r.at)-1]
	f.names[name] = true
	r.stats.Files++
	return f.fd
}

// errCopyChanged is returned if the copy does not match the list, as may happen after a power cut.
var errCopyChanged = errors.New("the copy has changed; it will be scanned again")

func (r *receiver) same(name string) error {
	k, err := r.old.find(path.Join(r.folder, name))
	if err != nil {
		return err
	}
	if k == nil {
		return errFrame
	}
	var st unix.Stat_t
	if err := unix.Fstatat(r.in(name), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || st.Size != k.size {
		return fmt.Errorf("/%s: %w", k.path, errors.Join(errCopyChanged, err))
	}
	r.stats.Bytes += k.size
	return k.write(r.next)
}

// file starts a new or changed file.
func (r *receiver) file(m *Reader) error {
	if len(m.Left) == 0 {
		return errFrame
	}
	there := m.Left[0] != 0
	m.Left = m.Left[1:]
	now := m.known()
	e, err := m.entry()
	if err != nil {
		return err
	}
	now.path = path.Join(r.folder, e.name)
	k, err := r.old.find(now.path)
	if err != nil {
		return err
	}
	if err := r.forget(e.name); err != nil {
		return err
	}
	dir, flags := r.in(e.name), unix.O_RDWR|unix.O_NOFOLLOW|unix.O_CLOEXEC
	if r.oldBlocks = nil; there && k != nil {
		r.oldBlocks = truncateBlocks(k.blocks, k.size, now.size)
	} else {
		if err := remove(dir, e.name); err != nil {
			return err
		}
		flags |= unix.O_CREAT | unix.O_EXCL
	}
	if r.fd, err = unix.Openat(dir, e.name, flags, 0o600); err != nil {
		if r.fd = -1; there && errors.Is(err, unix.ENOENT) {
			err = errors.Join(errCopyChanged, err)
		}
		return fmt.Errorf("write /%s: %w", now.path, err)
	}
	r.current, r.entry = now, e
	r.stats.Changed++
	return unix.Ftruncate(r.fd, now.size)
}

// keepBlocks keeps the unchanged blocks before block n.
func (r *receiver) keepBlocks(n int64) {
	for len(r.oldBlocks) > 0 && r.oldBlocks[0].number < n {
		r.current.blocks = append(r.current.blocks, r.oldBlocks[0])
		r.oldBlocks = r.oldBlocks[1:]
	}
	if len(r.oldBlocks) > 0 && r.oldBlocks[0].number == n {
		r.oldBlocks = r.oldBlocks[1:]
	}
}

func (r *receiver) block(m *Reader) error {
	n := int64(m.Number()) //nolint:gosec // checked below
	if r.current == nil || m.Err != nil || n < 0 || n > r.current.size/chunk || len(m.Left) > chunk {
		return errFrame
	}
	r.keepBlocks(n)
	if err := write(r.fd, m.Left, n*chunk); err != nil {
		return fmt.Errorf("write /%s: %w", r.current.path, err)
	}
	if len(m.Left) == chunk { // start to write it back while the rest arrives; Sync reports errors
		_ = unix.SyncFileRange(r.fd, n*chunk, chunk, unix.SYNC_FILE_RANGE_WRITE)
	}
	r.current.blocks = append(r.current.blocks, block{n, blockSum(r.seed, m.Left)})
	r.stats.Written += int64(len(m.Left))
	return nil
}

func (r *receiver) hole(m *Reader) error {
	n := int64(m.Number()) //nolint:gosec // checked below
	if r.current == nil || m.Err != nil || n < 0 {
		return errFrame
	}
	if r.keepBlocks(n); n*chunk >= r.current.size {
		return nil // beyond the new end of the file
	}
	err := unix.Fallocate(r.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, n*chunk, chunk)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = write(r.fd, make([]byte, min(chunk, r.current.size-n*chunk)), n*chunk)
	}
	return err
}

// finishFile completes the file that was being written.
func (r *receiver) finishFile() error {
	if r.current == nil {
		return nil
	}
	k, e := r.current, r.entry
	r.keepBlocks(k.size/chunk + 2)
	r.current = nil
	var st unix.Stat_t
	err := unix.Fstat(r.fd, &st)
	if err == nil {
		err = attributes(e, &st, xattrFile{}, r.at[len(r.at)-1].fd, e.name, xattrFile{fd: r.fd})
	}
	if closed := unix.Close(r.fd); err == nil {
		err = closed
	}
	r.fd = -1
	if err != nil {
		return fmt.Errorf("write /%s: %w", k.path, err)
	}
	r.stats.Bytes += k.size
	return k.write(r.next)
}

func (r *receiver) link(name, first string) error {
	if err := r.forget(name); err != nil {
		return err
	}
	dir := r.in(name)
	fd, err := r.find(first)
	if err != nil {
		return fmt.Errorf("link /%s: %w", first, err)
	}
	defer unix.Close(fd) //nolint:errcheck // only a name
	var a, b unix.Stat_t
	if err := unix.Fstat(fd, &a); err != nil {
		return err
	}
	if err := unix.Fstatat(dir, name, &b, unix.AT_SYMLINK_NOFOLLOW); err == nil && a.Ino == b.Ino && a.Dev == b.Dev {
		return nil
	}
	if err := remove(dir, name); err != nil {
		return err
	}
	return unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), dir, name, unix.AT_SYMLINK_FOLLOW)
}

// forget removes a file or directory from the list whose name something else has now.
func (r *receiver) forget(name string) error {
	return r.old.skipBelow(path.Join(r.folder, name))
}

// other creates a file without data again.
func (r *receiver) other(m *Reader) error {
	e, err := m.entry()
	if err != nil {
		return err
	}
	if err := r.forget(e.name); err != nil {
		return err
	}
	dir := r.in(e.name)
	if err := remove(dir, e.name); err != nil {
		return err
	}
	if err := makeSpecial(e, dir); err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstatat(dir, e.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	return attributes(e, &st, xattrFile{}, dir, e.name, xattrPath(dir, e.name))
}

// close completes the list of this pass. If it was interrupted, everything after that point is unchanged, and so are the remaining blocks of the
// current file.
func (r *receiver) close() error {
	var err error
	if r.current != nil {
		r.current.settled, r.current.ino = false, 0
		r.keepBlocks(r.current.size/chunk + 2)
		err = errors.Join(r.current.write(r.next), unix.Close(r.fd))
	}
	for _, f := range r.at {
		_ = unix.Close(f.fd) // it was read only
	}
	for err == nil {
		var k *fileBlocks
		if k, err = r.old.rest(); k == nil {
			break
		}
		err = k.write(r.next)
	}
	return errors.Join(err, r.next.put(listEnd), r.next.out.Flush())
}
