//go:build linux

package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// Write writes a backup, or the rest of one.
func (s Source) Write(ctx context.Context, w io.Writer) (Totals, error) {
	return s.pack(ctx, w, func(p *packer) error {
		t := &treePacker{packer: p, top: s.Dir, links: map[[2]uint64]string{}}
		return mirror.Walk(ctx, s.Dir, t.add, t.end)
	})
}

// treePacker converts a tree to records. The same tree gives the same blocks.
type treePacker struct {
	*packer
	top   string
	links map[[2]uint64]string
}

// add adds an entry, except the end of a directory.
func (p *treePacker) add(e *mirror.Entry) error {
	switch {
	case len(e.Path) >= maxPath:
		return checkPath(e.Path)
	case e.Is(unix.S_IFDIR):
		return p.put(text([]byte{recordDir}, e.Path))
	case !e.Is(unix.S_IFREG):
		return p.end(e)
	}
	id := [2]uint64{uint64(e.Stat.Dev), e.Stat.Ino} //nolint:unconvert // as wide as the machine has it
	if first, known := p.links[id]; known {
		p.Entries++
		return p.put(text(text([]byte{recordLink}, e.Path), first))
	}
	if err := p.file(e); err != nil {
		return p.failed(e, err)
	}
	if e.Stat.Nlink > 1 {
		p.links[id] = e.Path
	}
	return p.end(e)
}

// end adds the metadata of an entry, after its content.
func (p *treePacker) end(e *mirror.Entry) error {
	out, err := newEntry(e)
	if err == nil {
		p.Entries++
		err = p.put(out.encode())
	}
	if err != nil {
		return p.failed(e, err)
	}
	return nil
}

// failed adds the path to an error. A missing file is an error here, although Walk would skip it.
func (p *treePacker) failed(e *mirror.Entry, err error) error {
	if errors.Is(err, mirror.ErrGone) {
		err = errors.New("it is gone: the directory changed while being read")
	}
	return fmt.Errorf("read %s: %w", filepath.Join(p.top, e.Path), err)
}

// file adds the data of a file, without its holes.
func (p *treePacker) file(e *mirror.Entry) error {
	size := e.Stat.Size
	if size == 0 {
		return nil
	}
	fd, err := e.Open()
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), e.Path)
	defer f.Close()
	for from := int64(0); from < size; {
		data, err := f.Seek(from, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil // the rest is a hole
		}
		if err != nil {
			return err
		}
		if from, err = f.Seek(data, unix.SEEK_HOLE); err != nil {
			return err
		}
		if err := p.extent(io.NewSectionReader(f, data, from-data), e.Path, data, min(from, size)); err != nil {
			return err
		}
	}
	return nil
}

// newEntry returns the metadata of a file.
func newEntry(e *mirror.Entry) (Entry, error) {
	st := &e.Stat
	out := Entry{Path: e.Path, Mode: st.Mode, UID: st.Uid, GID: st.Gid, ModTime: time.Unix(st.Mtim.Unix()), Xattrs: map[string]string{}}
	all, err := e.Xattrs()
	for name, value := range all {
		out.Xattrs[name] = string(value)
	}
	switch {
	case err != nil:
	case e.Is(unix.S_IFREG):
		out.Size = st.Size
	case e.Is(unix.S_IFCHR), e.Is(unix.S_IFBLK):
		out.Device = uint64(st.Rdev) //nolint:unconvert // as wide as the machine has it
	case e.Is(unix.S_IFLNK):
		out.Target, err = e.Target()
	}
	return out, err
}
