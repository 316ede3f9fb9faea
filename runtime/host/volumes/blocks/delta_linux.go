package blocks

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// A delta turns one index into another. It is a sequence of records.
const (
	recordRemove = iota + 1 // path
	recordEntry             // metadata; a file has the blocks that its id had before
	recordGroup             // of the last entry: number, a bit for each changed block, their hashes
	recordChunk             // only in digests
)

// deltaWriter collects records in frames. After an error it writes nothing.
type deltaWriter struct {
	put      func(kind byte, payload []byte) error
	records  []byte
	err      error
	old, now sums
}

// writeDelta writes the difference between two indexes.
func writeDelta(put func(kind byte, payload []byte) error, from, to *Index) error {
	w := &deltaWriter{put: put}
	files := map[uint64]*Entry{} // that are not the same in both
	before, after := from.cursor(), to.cursor()
	for _, old := range from.Entries {
		now := after.find(old.Path)
		if now != old && old.HasData() {
			files[old.id] = old
		}
		if now == nil {
			w.begin(recordRemove)
			w.records = appendText(w.records, old.Path)
		}
	}
	for _, e := range to.Entries {
		if old := before.find(e.Path); old != nil && old.equal(e) {
			continue
		}
		w.entry(e)
		var had List
		if old := files[e.id]; old != nil {
			had = old.Blocks
		}
		w.blocks(had, e.Blocks)
	}
	if w.err != nil {
		return w.err
	}
	return put(frameDeltaEnd, w.records)
}

func (e *Entry) equal(o *Entry) bool { return e.id == o.id && e.Stamp == o.Stamp && e.sameContent(o) }

// digest identifies an index. It reads no hashes of blocks.
func (x *Index) digest() (sum Hash) {
	h := sha256.New()
	w := &deltaWriter{put: putTo(h)}
	for _, e := range x.Entries {
		w.entry(e)
		for _, c := range e.Blocks.chunks {
			w.begin(recordChunk)
			w.records = append(w.records, c.digest[:]...)
		}
	}
	h.Write(w.records)
	h.Sum(sum[:0])
	return sum
}

// putTo returns a function that writes records without frames.
func putTo(w io.Writer) func(byte, []byte) error {
	return func(_ byte, records []byte) error {
		_, err := w.Write(records)
		return err
	}
}

func (w *deltaWriter) begin(kind byte, numbers ...uint64) {
	if len(w.records) > 64<<10 {
		if w.err == nil {
			w.err = w.put(frameDelta, w.records)
		}
		w.records = w.records[:0]
	}
	w.records = appendNumbers(append(w.records, kind), numbers...)
}

func (w *deltaWriter) entry(e *Entry) {
	w.begin(recordEntry, e.id, uint64(e.Mode), uint64(e.UID), uint64(e.GID), uint64(e.Size), e.Device,
		uint64(e.Mtime.Sec), uint64(e.Mtime.Nsec), e.Stamp.Inode, e.Stamp.Version)
	b := appendText(appendText(appendText(w.records, e.Path), e.Link), e.Target)
	b = appendNumbers(b, uint64(len(e.Xattrs)))
	if len(e.Xattrs) > 0 { // sorting none costs more than all the rest
		for _, name := range slices.Sorted(maps.Keys(e.Xattrs)) {
			b = appendText(appendText(b, name), e.Xattrs[name])
		}
	}
	w.records = b
}

func parseEntry(m *mirror.Reader) *Entry {
	e := &Entry{
		id: m.Number(), Mode: uint32(m.Number()), UID: uint32(m.Number()), GID: uint32(m.Number()),
		Size: int64(m.Number()), Device: m.Number(),
		Mtime: Time{int64(m.Number()), int64(m.Number())}, Stamp: Stamp{m.Number(), m.Number()},
		Path: m.Text(), Link: m.Text(), Target: m.Text(),
	}
	for n := m.Number(); n > 0 && m.Err == nil; n-- {
		if e.Xattrs == nil {
			e.Xattrs = map[string][]byte{}
		}
		name := m.Text()
		e.Xattrs[name] = slices.Clone(m.Bytes())
	}
	return e
}

func (w *deltaWriter) blocks(old, now List) {
	for _, c := range slices.Backward(old.chunks) {
		if now.chunk(c.number) == nil {
			w.chunk(c.number, c, nil)
		}
	}
	for _, c := range now.chunks {
		if had := old.chunk(c.number); had == nil || had.digest != c.digest {
			w.chunk(c.number, had, c)
		}
	}
}

func (w *deltaWriter) chunk(number int64, old, now *chunk) {
	if w.err == nil {
		_, w.err = w.old.load(old)
	}
	if w.err == nil {
		_, w.err = w.now.load(now)
	}
	for i := range int64(chunkGroups) {
		w.group(number*chunkGroups+i, w.old.hashes[i*groupBlocks:], w.now.hashes[i*groupBlocks:])
	}
}

func (w *deltaWriter) group(number int64, old, now []Hash) {
	if [groupBlocks]Hash(old) == [groupBlocks]Hash(now) {
		return
	}
	var changed uint64
	for i := range groupBlocks {
		changed |= bit(old[i] != now[i]) << i
	}
	w.begin(recordGroup, uint64(number), changed)
	for i := range groupBlocks {
		if changed&(1<<i) != 0 {
			w.records = appendText(w.records, now[i][:])
		}
	}
}

// builder applies deltas to an index, which it leaves as it is.
type builder struct {
	base   *Index
	paths  map[string]*Entry // that differ from the base; nil for one that is removed
	files  map[uint64]*Entry
	last   *Entry
	memory int64 // that the present delta has added

	// A log changes the same chunks again and again, so their changes are collected first.
	changes map[uint64][]change // by file
	pending int
}

type change struct {
	block int64
	hash  Hash
}

// maxPending is the number of changes that fit 5 MiB.
var maxPending = 1 << 17

func newBuilder(base *Index) *builder {
	return &builder{base: base, paths: map[string]*Entry{}, files: base.files(), changes: map[uint64][]change{}}
}

// replace sets the entry with a path, and returns the one that it had.
func (b *builder) replace(path string, e *Entry) *Entry {
	old, differs := b.paths[path]
	inBase := b.base.Find(path)
	if b.paths[path] = e; e == nil && inBase == nil {
		delete(b.paths, path)
	}
	if !differs {
		return inBase
	}
	return old
}

// readDelta returns the index that a delta makes of base.
func readDelta(in *frameReader, base *Index) (*Index, error) {
	b := newBuilder(base)
	if err := b.read(in); err != nil {
		return nil, err
	}
	return b.index()
}

func (b *builder) index() (*Index, error) {
	left := b.base.Entries
	all := make([]*Entry, 0, len(left)+len(b.paths))
	for _, path := range slices.SortedFunc(maps.Keys(b.paths), comparePaths) {
		i, found := slices.BinarySearchFunc(left, path, (*Entry).compare)
		all, left = append(all, left[:i]...), left[i+int(bit(found)):]
		if e := b.paths[path]; e != nil {
			all = append(all, e)
		}
	}
	return &Index{append(all, left...)}, b.flush()
}

// read applies one delta.
func (b *builder) read(in *frameReader) error {
	b.last, b.memory = nil, 0
	limit := MemoryLimit()
	var replaced []*Entry
	for ended := false; !ended; {
		kind, m, err := in.get()
		if err != nil {
			return err
		}
		ended = kind == frameDeltaEnd
		if !ended && kind != frameDelta {
			return errInvalid
		}
		for len(m.Left) > 0 {
			if old := b.record(m); old != nil {
				replaced = append(replaced, old)
			}
			if b.memory > 2*limit { // the other side has only estimated it
				return tooLarge(limit, Overhead{})
			}
		}
		if m.Err != nil {
			return m.Err
		}
	}
	for _, old := range replaced { // only now is it known that they were not renamed
		if b.files[old.id] == old {
			delete(b.files, old.id)
			delete(b.changes, old.id)
		}
	}
	return nil
}

// record applies a record, and returns the entry that it has replaced, if any.
func (b *builder) record(m *mirror.Reader) (old *Entry) {
	switch m.Number() {
	case recordRemove:
		old = b.replace(m.Text(), nil)
	case recordEntry:
		e := parseEntry(m)
		if e.HasData() {
			if had := b.files[e.id]; had != nil {
				e.Blocks = had.Blocks
			}
			b.files[e.id] = e
		}
		old, b.last = b.replace(e.Path, e), e
		b.memory += e.memory()
	case recordGroup:
		b.group(m)
	default:
		m.Fail(errInvalid)
	}
	return old
}

func (b *builder) group(m *mirror.Reader) {
	number, changed := m.Number(), m.Number()
	if b.last == nil || !b.last.HasData() || number >= maxFileSize/groupSize {
		m.Fail(errInvalid)
		return
	}
	changes := b.changes[b.last.id]
	for i := range int64(groupBlocks) {
		if changed&(1<<i) != 0 {
			changes = append(changes, change{int64(number)*groupBlocks + i, parseHash(m)})
			b.pending++
		}
	}
	b.changes[b.last.id] = changes
	b.memory += groupMemory
	if b.pending >= maxPending {
		if err := b.flush(); err != nil {
			m.Fail(err)
		}
	}
}

// flush applies the changes to their files.
func (b *builder) flush() (err error) {
	var editor Editor
	for id, changes := range b.changes {
		slices.SortStableFunc(changes, func(x, y change) int { return cmp.Compare(x.block, y.block) })
		editor.begin(b.files[id].Blocks, nil)
		for _, c := range changes {
			editor.Set(c.block, c.hash)
		}
		if b.files[id].Blocks, err = editor.Finish(); err != nil {
			return err
		}
	}
	clear(b.changes)
	b.pending = 0
	return nil
}

// validate checks that an index from another machine is a tree that can be created, with nothing outside of it.
func (x *Index) validate() error {
	if top := x.Find(""); top == nil || !top.Is(TypeDir) {
		return fmt.Errorf("%w: the root is not a directory", errInvalid)
	}
	ids, dirs := make(map[uint64]bool, len(x.Entries)), map[string]bool{}
	ids[0] = true
	for _, e := range x.Entries {
		validID := e.id == 0
		if e.HasData() {
			validID = !ids[e.id]
		}
		ids[e.id] = true
		if e.Is(TypeDir) {
			dirs[e.Path] = true
		}
		if !validID || !validPath(e.Path, dirs) || !x.validContent(e) {
			return fmt.Errorf("%w: entry %q", errInvalid, e.Path)
		}
	}
	return nil
}

func split(path string) (dir, name string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

func validPath(path string, dirs map[string]bool) bool {
	dir, name := split(path)
	switch name {
	case "", ".", "..":
		return path == ""
	}
	if path[0] == '/' || len(name) > 255 || strings.ContainsRune(name, 0) {
		return false
	}
	return dirs[dir]
}

func (x *Index) validContent(e *Entry) bool {
	if e.Link != "" {
		first := x.Find(e.Link)
		earlier := first != nil && first.Link == "" && comparePaths(e.Link, e.Path) < 0
		return earlier && !e.Is(TypeDir) && first.Is(e.Mode&TypeMask)
	}
	if uint64(e.Mtime.Nsec) >= 1e9 || uint64(e.Size) > maxFileSize {
		return false
	}
	if end := e.Blocks.end(); end > 0 {
		return end <= blockCount(e.Size)
	}
	types := []uint32{TypeFile, TypeDir, TypeSymlink, TypePipe, TypeSocket, TypeChar, TypeBlock}
	return slices.Contains(types, e.Mode&TypeMask)
}
