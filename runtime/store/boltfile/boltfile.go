// Package boltfile reads bbolt databases that a power cut or a worn SD card has damaged. It does not use bbolt for that, which panics in
// its own goroutines on a damaged page, and faults if the end of a file is missing: a program cannot recover from either.
package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
)

// ErrDamaged means that bbolt must not open a database.
var ErrDamaged = errors.New("the database is damaged")

// Check reads a whole database, and returns ErrDamaged if bbolt would fail or read anything else than what was written. Nobody may write to
// it meanwhile. If there is no file, it returns fs.ErrNotExist.
func Check(path string) error {
	f, err := open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if f.damage == nil {
		f.walk(f.root, span{}, visitor{})
		f.checkFreelist()
	}
	return f.damage
}

// file is a database as bbolt stores it: pages of equal size. The first two are meta pages, which say where the others begin.
type file struct {
	*os.File
	pageSize int64
	pages    uint64 // that may be in use
	root     bucket
	freelist uint64
	head     int64  // where the meta page is
	tx       uint64 // the last commit
	before   uint64 // if not 0, commits from this one on are ignored
	seen     map[uint64]bool
	damage   error // the first that was found
}

// bucket is the header of a bucket: its root page, or 0 if its contents follow the header.
type bucket struct{ page, sequence uint64 }

const (
	magic       = 0xED0CDAED
	version     = 2
	headSize    = 16
	elementSize = 16
	bucketSize  = 16
	metaSize    = 64
	noFreelist  = ^uint64(0)
	sector      = 512 // a disk loses at least this much

	branchPage, leafPage, metaPage, freelistPage = 1, 2, 4, 16
)

var order = binary.NativeEndian

func open(path string) (*file, error) { return openBefore(path, 0) }

// openBefore opens a database as it was before a commit, or as it is for 0.
func openBefore(path string, tx uint64) (*file, error) {
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	f := &file{File: r, before: tx, seen: map[uint64]bool{}}
	info, err := r.Stat()
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if !f.readMeta(info.Size()) {
		f.fail("neither of its first two pages can be read")
	} else if int64(f.pages)*f.pageSize > info.Size() {
		f.fail("it has %d bytes of %d", info.Size(), int64(f.pages)*f.pageSize)
	}
	return f, nil
}

// readMeta finds the newer valid meta page, as bbolt does.
func (f *file) readMeta(size int64) (found bool) {
	newest := uint64(0)
	for _, at := range []int64{0, 4096, 8192, 16384, 32768, 65536} { // the second meta page is at the page size
		m := make([]byte, metaSize)
		if _, err := f.ReadAt(m, at+headSize); err != nil {
			continue
		}
		sum := fnv.New64a()
		_, _ = sum.Write(m[:metaSize-8])
		pageSize, tx := int64(order.Uint32(m[8:])), order.Uint64(m[48:])
		if order.Uint32(m) != magic || order.Uint32(m[4:]) != version || order.Uint64(m[56:]) != sum.Sum64() || at != 0 && at != pageSize || pageSize < 1024 || f.before != 0 && tx >= f.before {
			continue
		}
		if !found || tx > newest {
			found, newest, f.pageSize, f.tx, f.head = true, tx, pageSize, tx, at
			f.root = bucket{order.Uint64(m[16:]), order.Uint64(m[24:])}
			f.freelist, f.pages = order.Uint64(m[32:]), order.Uint64(m[40:])
		}
	}
	return found && f.pages < uint64(1<<40) && size > 0
}

func (f *file) fail(format string, args ...any) {
	if f.damage == nil {
		f.damage = fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
	}
}

// page reads a page and those that continue it. It returns nil if the page is invalid.
func (f *file) page(id uint64, kinds uint16) []byte {
	if f.seen[id] {
		f.fail("page %d is in use twice", id)
		return nil
	}
	f.seen[id] = true
	head := make([]byte, headSize)
	_, err := f.ReadAt(head, int64(id)*f.pageSize)
	kind, more := order.Uint16(head[8:]), uint64(order.Uint32(head[12:]))
	if err != nil || id < 2 || id+more >= f.pages || order.Uint64(head) != id || kind&kinds == 0 || kind&(kind-1) != 0 {
		f.fail("page %d has the wrong type", id)
		return nil
	}
	data := make([]byte, int64(more+1)*f.pageSize)
	if n, err := f.ReadAt(data, int64(id)*f.pageSize); err != nil {
		clear(data[n:])
		f.fail("page %d is truncated", id)
	}
	return data
}

// checkFreelist checks the list of free pages, if there is one.
func (f *file) checkFreelist() {
	if f.freelist == noFreelist || f.damage != nil {
		return
	}
	data := f.page(f.freelist, freelistPage)
	if data == nil {
		return
	}
	ids, n := data[headSize:], uint64(order.Uint16(data[10:]))
	if n == 0xFFFF {
		n, ids = order.Uint64(ids), ids[8:]
	}
	for i := range n {
		if (i+1)*8 > uint64(len(ids)) {
			f.fail("the list of free pages is longer than its page")
			return
		}
		if id := order.Uint64(ids[i*8:]); id < 2 || id >= f.pages || f.seen[id] {
			f.fail("page %d cannot be free", id)
			return
		}
	}
}

// visitor is called for the contents of a database. Both functions may be nil.
type visitor struct {
	entry  func(key, value []byte)
	bucket func(name []byte, sequence uint64) visitor
}

// span is the range of keys that a page may have, according to the page above. If a disk has not written a page, there is still an older
// one in its place.
type span struct{ from, to []byte } // to is exclusive; nil for no limit

// walk visits everything readable in a bucket, or in a part of it.
func (f *file) walk(b bucket, in span, v visitor) {
	if data := f.page(b.page, branchPage|leafPage); data != nil {
		f.walkPage(data, in, v)
	}
}

func (f *file) walkPage(data []byte, in span, v visitor) {
	count, leaf := int(order.Uint16(data[10:])), order.Uint16(data[8:]) == leafPage
	last := in.from
	for i := range count {
		e := headSize + i*elementSize
		if e+elementSize > len(data) || hasZeroSector(data, e, e+elementSize) {
			f.fail("page %d has lost entries", order.Uint64(data))
			return
		}
		key, value, ok := element(data, e, leaf)
		if after := bytes.Compare(key, last); !ok || after < 0 || after == 0 && i > 0 || in.to != nil && bytes.Compare(key, in.to) >= 0 {
			f.fail("an entry of page %d is damaged", order.Uint64(data))
			continue
		}
		last = key
		switch {
		case !leaf:
			f.walk(bucket{page: order.Uint64(data[e+8:])}, span{key, nextKey(data, i+1, count, in.to)}, v)
		case order.Uint32(data[e:])&1 != 0:
			f.walkBucket(key, value, v)
		case v.entry != nil:
			v.entry(key, value)
		}
	}
}

// nextKey returns the end of the range below an entry of a branch: the next readable key.
func nextKey(data []byte, i, count int, end []byte) []byte {
	for ; i < count && headSize+(i+1)*elementSize <= len(data); i++ {
		if key, _, ok := element(data, headSize+i*elementSize, false); ok {
			return key
		}
	}
	return end
}

func (f *file) walkBucket(name, head []byte, v visitor) {
	if len(head) < bucketSize {
		f.fail("bucket %q is damaged", name)
		return
	}
	b, inner := bucket{order.Uint64(head), order.Uint64(head[8:])}, visitor{}
	if v.bucket != nil {
		inner = v.bucket(name, b.sequence)
	}
	switch inline := head[bucketSize:]; {
	case b.page != 0:
		f.walk(b, span{}, inner)
	case len(inline) < headSize || order.Uint16(inline[8:]) != leafPage:
		f.fail("bucket %q is damaged", name)
	default:
		f.walkPage(inline, span{}, inner)
	}
}

// maxTrailingZeros is how many zeros an entry may end with: it may end with a bucket header, or with numbers, such as etcd's revisions,
// which are two with a byte in between. The rest of the page may be empty.
const maxTrailingZeros = bucketSize

// element reads the key of an entry, and in a leaf its value.
func element(data []byte, at int, leaf bool) (key, value []byte, ok bool) {
	from, size, rest := int64(order.Uint32(data[at:])), int64(order.Uint32(data[at+4:])), int64(0)
	if leaf {
		from, size, rest = size, int64(order.Uint32(data[at+8:])), int64(order.Uint32(data[at+12:]))
	}
	from += int64(at)
	end, zeros := from+size+rest, int64(maxTrailingZeros)
	if leaf && order.Uint32(data[at:])&1 == 0 && rest > maxTrailingZeros+1 {
		zeros = 0 // it is text
	}
	if size == 0 || end > int64(len(data)) || hasZeroSector(data, int(from), int(max(from+1, end-zeros))) {
		return nil, nil, false
	}
	return data[from : from+size], data[from+size : end], true
}

var zeros [sector]byte

// hasZeroSector reports whether a part of a page has a sector of zeros, which is what a lost page, or a part of one, reads as.
func hasZeroSector(data []byte, from, to int) bool {
	for at := from - from%sector; at < to; at += sector {
		if end := min(at+sector, len(data)); end-at == sector && bytes.Equal(data[at:end], zeros[:]) {
			return true
		}
	}
	return false
}

// IsMissing reports whether there is no database at a path, or only an empty file, as after a power cut when it was just made.
func IsMissing(path string) bool {
	info, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0
}
