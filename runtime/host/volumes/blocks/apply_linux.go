package blocks

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// applier changes a tree from one index to the next. It takes nothing out of the stage, and relies on nothing in the
// tree that it changes itself. So it can start over, whichever of its changes a power cut has kept.
type applier struct {
	from, to      *Index
	before, after *cursor // in these
	notes         notes
	save          func(notes) error
	rounded       bool // a file has not got its exact time
	stage         stage
	newFiles      map[uint64]uint64
	top, links    *root           // a hard link needs two directories at once
	placed        map[string]bool // paths that got another inode
	touched       map[string]bool // paths that need their attributes set
	step          func() error
}

// apply carries out a pending round, and returns the notes that say so.
func (r Replica) apply(ctx context.Context, n notes, from, to *Index) (_ notes, err error) {
	a := &applier{from: from, to: to, stage: r.stage(n), placed: map[string]bool{}, touched: map[string]bool{}}
	a.step = func() error { return errors.Join(ctx.Err(), r.step()) }
	a.before, a.after, a.notes, a.save = from.cursor(), to.cursor(), n, r.writeNotes
	if err := a.run(r.Dir); err != nil {
		return n, asDamage(err)
	}
	done := notes{State: n.State, Key: n.Key, Round: n.Round + 1, Index: n.Index, Tree: to.fingerprint()}
	wasExact := r.Memory.exact == n.Tree
	if r.Memory.exact = done.Tree; !wasExact || a.rounded {
		done.Tree, err = r.fingerprint(ctx)
	}
	if err := errors.Join(err, mirror.Sync(r.Notes)); err != nil {
		return n, err
	}
	return done, r.writeNotes(done)
}

func (a *applier) run(dir string) (err error) {
	if a.newFiles, err = a.stage.newFiles(); err != nil {
		return err
	}
	if a.top, err = openRoot(dir); err != nil {
		return err
	}
	defer a.top.close()
	if a.links, err = openRoot(dir); err != nil {
		return err
	}
	defer a.links.close()
	if err := a.each(a.from.Entries, a.remove); err != nil {
		return err
	}
	if err := a.each(a.to.Entries, a.place); err != nil {
		return err
	}
	if err := a.replay(); err != nil {
		return err
	}
	contentFirst := slices.Clone(a.to.Entries) // the mode of a directory may lock us out
	slices.Reverse(contentFirst)
	return a.each(contentFirst, a.finish)
}

func (a *applier) each(entries []*Entry, do func(*Entry) error) error {
	for _, e := range entries {
		if err := errors.Join(do(e), a.step()); err != nil {
			return fmt.Errorf("write /%s: %w", e.Path, err)
		}
	}
	return nil
}

// keeps reports whether the copy of old, which may be nil, is a copy of e as well.
func keeps(old, e *Entry) bool { return old != nil && old.id == e.id && old.sameContent(e) }

// keepsInode reports whether the copy of old can be changed into one of e.
func keepsInode(old, e *Entry) bool {
	if old == nil || !old.Is(e.Mode&TypeMask) || old.id != e.id {
		return false
	}
	if e.Is(TypeDir) || e.HasData() {
		return true
	}
	return old.sameMetadata(e)
}

func (a *applier) remove(old *Entry) error {
	if a.after.find(old.Path) != nil {
		return nil
	}
	parent, _ := split(old.Path)
	a.touched[parent] = true
	dir, name, err := a.top.locate(old.Path)
	if isGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return mirror.RemoveAt(dir, name)
}

// place makes a path lead to the right inode.
func (a *applier) place(e *Entry) error {
	old := a.before.find(e.Path)
	mayBeWritten := a.notes.Released > 0 // by the part of the journal that is gone
	if !keeps(old, e) || mayBeWritten {
		a.touched[e.Path] = true
	}
	if keepsInode(old, e) && !a.placed[e.Link] {
		return nil
	}
	parent, _ := split(e.Path)
	a.touched[parent] = true
	a.placed[e.Path] = true
	dir, name, err := a.top.locate(e.Path)
	if err != nil {
		return err
	}
	if err := errors.Join(mirror.RemoveAt(dir, name), a.step()); err != nil {
		return err
	}
	switch {
	case e.Link != "":
		firstDir, first, err := a.links.locate(e.Link)
		if err != nil {
			return err
		}
		return unix.Linkat(firstDir, first, dir, name, 0)
	case e.Is(TypeFile):
		staged := a.stage.moved(e.id)
		if inode, isNew := a.newFiles[e.id]; isNew {
			staged = a.stage.newFile(e.id, inode)
		}
		return unix.Linkat(unix.AT_FDCWD, staged, dir, name, 0)
	}
	return create(dir, name, e)
}

// create makes an entry without its data and attributes.
func create(dir int, name string, e *Entry) error {
	switch e.Mode & TypeMask {
	case TypeDir:
		return unix.Mkdirat(dir, name, 0o700)
	case TypeSymlink:
		return unix.Symlinkat(e.Target, dir, name)
	}
	return unix.Mknodat(dir, name, e.Mode&TypeMask|0o600, int(e.Device))
}

// replay writes the blocks of the journal. Where it has several for one place, the last one is right.
func (a *applier) replay() (err error) {
	f, err := os.OpenFile(a.stage.journal(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	at, err := f.Seek(a.notes.Released, io.SeekStart)
	if err := errors.Join(err, deallocate(f, 0, at)); err != nil {
		return err
	}
	in, files := &frameReader{in: bufio.NewReaderSize(f, 128<<10)}, a.to.files()
	out := blockWriter{open: func(b Block) (*os.File, error) {
		a.touched[files[b.file].Path] = true
		return a.top.open(files[b.file].Path, unix.O_WRONLY, 0)
	}}
	defer func() { err = errors.Join(err, out.close()) }()
	for n := a.notes.Applied; n < a.notes.Journal; n++ {
		if a.notes.Batch > 0 && n-a.notes.Applied >= a.notes.Batch {
			if err := out.close(); err != nil {
				return err
			}
			if err := a.release(f, at, n); err != nil {
				return err
			}
		}
		_, m, err := in.get()
		if err != nil {
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		at += int64(len(in.raw))
		b, err := parseBlock(m)
		if err != nil {
			return err
		}
		if e := files[b.file]; e == nil || !e.Blocks.has(b.Number) {
			continue
		}
		if err := errors.Join(out.write(b), a.step()); err != nil {
			return err
		}
	}
	return nil
}

// release frees the journal up to an offset, before which it has so many blocks.
func (a *applier) release(journal *os.File, at int64, blocks int) error {
	if err := mirror.Sync(string(a.stage)); err != nil {
		return err
	}
	a.notes.Released, a.notes.Applied = at, blocks
	if err := a.save(a.notes); err != nil {
		return err
	}
	return errors.Join(deallocate(journal, 0, at), journal.Sync()) // ext4 reuses the blocks only after a commit
}

func deallocate(f *os.File, at, end int64) error {
	if at >= end {
		return nil
	}
	return unix.Fallocate(fd(f), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, end-at)
}

// finish gives an entry its size, holes and attributes.
func (a *applier) finish(e *Entry) error {
	if !a.touched[e.Path] || e.Link != "" {
		return nil
	}
	if e.Is(TypeFile) {
		f, err := a.top.open(e.Path, unix.O_WRONLY, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Truncate(e.Size), punchHoles(f, e), f.Close()); err != nil {
			return err
		}
	}
	dir, name, err := a.top.locate(e.Path)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	err = errors.Join(setAttributes(dir, name, e), unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW))
	a.rounded = a.rounded || e.Mtime != Time{st.Mtim.Sec, st.Mtim.Nsec}
	return err
}

func punchHoles(f *os.File, e *Entry) error {
	var at int64
	for number, mask := range e.Blocks.groups() {
		for first, end := range runs(mask) {
			if err := punchHole(f, at, number*groupSize+int64(first)*Size); err != nil {
				return err
			}
			at = number*groupSize + int64(end)*Size
		}
	}
	return punchHole(f, at, e.Size)
}

// punchHole removes any data from a range.
func punchHole(f *os.File, at, end int64) error {
	if at >= end {
		return nil
	}
	at, _ = mirror.NextData(int(f.Fd()), at, end)
	if at == end {
		return nil
	}
	err := deallocate(f, at, end)
	if !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	for zeros := make([]byte, Size); at < end; at += Size {
		if _, err := f.WriteAt(zeros[:min(Size, end-at)], at); err != nil {
			return err
		}
	}
	return nil
}

func setAttributes(dir int, name string, e *Entry) error {
	want := unix.Stat_t{Mode: e.Mode, Uid: e.UID, Gid: e.GID}
	want.Atim = unix.Timespec{Nsec: unix.UTIME_OMIT}
	want.Mtim = unix.Timespec{Sec: e.Mtime.Sec, Nsec: e.Mtime.Nsec}
	return mirror.SetAttributesAt(dir, name, &want, e.Xattrs)
}
