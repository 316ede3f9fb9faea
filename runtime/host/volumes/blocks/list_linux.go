package blocks

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// listing is the metadata of a tree, compared with what the sink has. Reading its changed files makes it an index.
type listing struct {
	entries []*Entry
	changed []*changedFile
	dropped []uint64 // files that the sink has and the tree has not
	same    bool     // all entries are as before, and were settled then
	recent  bool     // some entries are too new to be settled
	bytes   int64
	began   time.Time
	took    time.Duration
}

// changedFile is a regular file that has to be read.
type changedFile struct {
	*Entry
	base      *Entry // what the sink has of it
	allocated int64
	sent      int64

	baseline *baseline
	update   update
	extract  *os.File // to read instead
	fresh    blockSet // in which the extract may differ from the baseline
	dirty    dirtyBlocks
}

// skip leaves a file as the sink has it, for a later pass.
func (f *changedFile) skip() {
	f.Size = f.base.Size
	f.Blocks = f.base.Blocks
	f.Stamp.Version = 0
	if f.Stamp.Inode == f.base.Stamp.Inode { // a baseline knows these blocks by that version
		f.Stamp = f.base.Stamp
	}
}

// clockTick is longer than the steps in which the kernel's file times advance.
const clockTick = 20 * time.Millisecond

// writeTime is how long after setting the ctime an asynchronous write may still be on its way to the disk.
var writeTime = time.Second

// boot is part of each version, because a power cut can keep a write and lose the time that goes with it.
var boot = sync.OnceValue(func() uint64 {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	sum := sha256.Sum256(id)
	return binary.LittleEndian.Uint64(sum[:])
})

func stampOf(st *unix.Stat_t) Stamp {
	return Stamp{Inode: st.Ino, Version: uint64(st.Ctim.Nano()) ^ boot()}
}

// settled reports whether the next change of a file is certain to give it another ctime.
func (c *capture) settled(ctime unix.Timespec, now time.Time) bool {
	margin := clockTick
	if c.Freeze != nil || c.live {
		margin = writeTime
	}
	if ctime.Nsec == 0 { // the file system may count only seconds
		margin += time.Second
	}
	changed := time.Unix(ctime.Unix())
	return now.Sub(changed) > margin || time.Until(changed) > time.Minute // the clock was set back
}

// lister is a walk that makes a listing.
type lister struct {
	*listing
	c          *capture
	before     *cursor
	firstNames map[[2]uint64]string
	memory     int64

	watched, findsIdle bool
	device             uint64 // of the root
}

// list walks the tree. It reads no data and writes nothing.
func (c *capture) list(ctx context.Context, mode readMode) (*listing, error) {
	l := &listing{began: time.Now(), same: true, entries: make([]*Entry, 0, len(c.index.Entries))}
	w := &lister{listing: l, c: c, before: c.index.cursor(), firstNames: map[[2]uint64]string{}}
	w.watched = c.mayWatch && len(c.index.Entries) >= minWatched && c.Tracker.idle.update(c.Dir, mode == readLive)
	w.findsIdle = w.watched && mode == readLive
	if err := mirror.WalkUnknown(ctx, c.Dir, w.visit, w.known); err != nil {
		return nil, err
	}
	l.same = l.same && len(l.entries) == len(c.index.Entries)
	if !l.same {
		c.match(l)
	}
	l.took = time.Since(l.began)
	return l, nil
}

func (w *lister) visit(found *mirror.Entry) error {
	st, old := &found.Stat, w.before.find(found.Path)
	if found.Path == "" {
		w.device = st.Dev
	}
	w.c.stats.visited++
	inode := [2]uint64{st.Dev, st.Ino}
	e, err := w.c.describe(found, old, w.listing)
	if err != nil {
		return err
	}
	if st.Nlink > 1 && !e.Is(TypeDir) {
		e = w.asLink(e, old, w.firstNames[inode])
		if e.Link == "" {
			w.firstNames[inode] = e.Path
		}
	}
	allocated := min(e.Size, st.Blocks*512)
	if e != old && e.HasData() {
		w.changed = append(w.changed, &changedFile{Entry: e, allocated: allocated})
	}
	if e == old && w.findsIdle && st.Dev == w.device {
		w.c.Tracker.idle.add(found)
	}
	w.same = w.same && e == old
	if w.add(e, allocated); w.memory > w.c.limit {
		return tooLarge(w.c.limit, w.c.Overhead)
	}
	return nil
}

func (w *lister) add(e *Entry, allocated int64) {
	w.entries = append(w.entries, e)
	w.bytes += e.Size
	w.memory += e.memory() + w.c.Overhead.PerFile + allocated/Size*(blockMemory+w.c.Overhead.PerBlock)
}

// known implements mirror.Known. An idle file has kept its name in its directory, wherever that is now.
func (w *lister) known(dir *mirror.Entry) (paths []string, skip func(string) bool) {
	old := w.before.find(dir.Path)
	if !w.watched || old == nil || old.Stamp.Inode != dir.Stat.Ino || dir.Stat.Dev != w.device {
		return nil, nil
	}
	if isUnchanged := old == w.entries[len(w.entries)-1]; isUnchanged {
		paths = w.before.children()
	}
	return paths, w.skipIdle
}

func (w *lister) skipIdle(path string) bool {
	old := w.before.find(path)
	isIdle := old != nil && w.c.Tracker.idle.has(old.Stamp)
	if isIdle {
		w.add(old, min(old.Size, int64(len(old.Blocks.chunks))*chunkBlocks*Size))
	}
	return isIdle
}

// children returns the paths in the directory that was found last.
func (c *cursor) children() (paths []string) {
	prefix := strings.TrimPrefix(c.left[0].Path+"/", "/")
	for _, e := range c.left[1:] {
		name, isBelow := strings.CutPrefix(e.Path, prefix)
		if !isBelow {
			break
		}
		if strings.IndexByte(name, '/') < 0 {
			paths = append(paths, e.Path)
		}
	}
	return paths
}

// asLink returns the entry for a further name of the file at first, or e if there is no such file.
func (l *listing) asLink(e, old *Entry, first string) *Entry {
	if first == "" || !(&Index{l.entries}).Find(first).Is(e.Mode&TypeMask) { // the inode may have been reused
		return e
	}
	link := &Entry{Path: e.Path, Mode: e.Mode, Link: first}
	if old != nil && old.sameMetadata(link) {
		return old
	}
	return link
}

// describe returns the entry for a name, without blocks. It returns old if that is certain to be up to date.
func (c *capture) describe(found *mirror.Entry, old *Entry, l *listing) (_ *Entry, err error) {
	st := &found.Stat
	stamp := stampOf(st)
	mtime := Time{st.Mtim.Sec, st.Mtim.Nsec}
	var size int64
	if found.Is(TypeFile) {
		size = st.Size
	}
	if old != nil && old.Link == "" && old.Stamp == stamp {
		if old.Mode == st.Mode && old.Size == size && old.Mtime == mtime {
			return old, nil
		}
	}
	e := &Entry{Path: found.Path, Mode: st.Mode, UID: st.Uid, GID: st.Gid, Mtime: mtime, Size: size, Stamp: stamp}
	if !c.settled(st.Ctim, l.began) {
		e.Stamp.Version = 0
		l.recent = true
	}
	switch e.Mode & TypeMask {
	case TypeFile:
		if c.fsType == unix.TMPFS_MAGIC { // its pages are never written back, so writes to a mapping go unnoticed
			e.Stamp.Version = 0
		}
	case TypeBlock, TypeChar:
		e.Device = st.Rdev
	case TypeSymlink:
		e.Target, err = found.Target()
	}
	if err == nil {
		e.Xattrs, err = found.Xattrs()
	}
	if err != nil {
		return nil, fmt.Errorf("read /%s: %w", e.Path, err)
	}
	return e, nil
}

// match finds what the sink has of each changed file: the same inode under any name, or else the same path.
// A wrong match only costs traffic, since all blocks are compared.
func (c *capture) match(l *listing) {
	free, byInode := map[*Entry]bool{}, map[uint64]*Entry{}
	for _, entries := range [][]*Entry{c.index.Entries, c.partial} {
		now := &cursor{l.entries}
		for _, old := range entries {
			if old.HasData() && now.find(old.Path) != old {
				free[old] = true
				byInode[old.Stamp.Inode] = old
			}
		}
	}
	take := func(f *changedFile, old *Entry) {
		if f.base == nil && free[old] {
			f.base = old
			delete(free, old)
		}
	}
	if c.inodesKept(l) {
		for _, f := range l.changed {
			take(f, byInode[f.Stamp.Inode])
		}
	}
	nothing := &Entry{}
	for _, f := range l.changed {
		take(f, c.index.Find(f.Path))
		if f.base != nil {
			f.id = f.base.id
			continue
		}
		c.lastID++
		f.base, f.id = nothing, c.lastID
	}
	for old := range free {
		l.dropped = append(l.dropped, old.id)
	}
}

// inodesKept reports false if the tree was copied or restored since the base, which makes equal inodes a coincidence.
func (c *capture) inodesKept(l *listing) bool {
	top := c.index.Find("")
	return top == nil || top.Stamp.Inode == 0 || top.Stamp.Inode == l.entries[0].Stamp.Inode
}
