// Package blocks finds the blocks that have changed in a directory tree that is in use, and sends them elsewhere.
// Backups, standbys and moves are all built on it; see hack/design/volumes.md#changed-blocks.
//
// Capture compares a tree with an Index and hands the changed blocks to a Sink.
// A Sender and a Replica use it to keep a copy of the tree on another machine. These three work only on Linux.
package blocks

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"maps"
	"slices"
)

// Size is the size of a block. Only the last block of a file is shorter.
const Size = 16 << 10

// Hash identifies the content of a block. The zero value stands for a hole.
type Hash [sha256.Size]byte

// Key is the secret that hashes depend on, so that they reveal nothing about the content.
type Key [32]byte

// Sum returns the hash of a block, its HMAC-SHA256.
func (k Key) Sum(data []byte) (sum Hash) {
	mac := hmac.New(sha256.New, k[:])
	mac.Write(data)
	mac.Sum(sum[:0])
	return sum
}

// Index describes a tree. Indexes share what they have in common, so none may be modified once it is in use.
type Index struct {
	// Entries has the root first, and each directory before its content, which is sorted by name.
	Entries []*Entry
}

// The types of entries, as Linux has them in a mode.
const (
	TypeMask    = 0o170000
	TypeSocket  = 0o140000
	TypeSymlink = 0o120000
	TypeFile    = 0o100000
	TypeBlock   = 0o060000
	TypeDir     = 0o040000
	TypeChar    = 0o020000
	TypePipe    = 0o010000
)

// Entry is a name in a tree.
type Entry struct {
	Path string // with slashes; "" is the root
	// Link is the path of an earlier entry of which this is a hard link. Only Path and Mode are set besides.
	Link     string
	Mode     uint32 // type and permissions
	UID, GID uint32
	Mtime    Time
	Size     int64  // of a regular file
	Device   uint64 // of a device file
	Target   string // of a symbolic link
	Xattrs   map[string][]byte
	Stamp    Stamp
	Blocks   List

	// id names a replica's copy of a regular file, whatever its path is.
	id uint64
}

// Time is a time since the Unix epoch.
type Time struct{ Sec, Nsec int64 }

// Stamp shows that a file is unchanged without reading it. An entry without one is read and compared.
type Stamp struct {
	Inode uint64
	// Version is derived from the ctime. It is 0 if the file was not settled: it could change and keep its times.
	// For such a file, a Tracker makes up a version.
	Version uint64
}

// Is reports whether the entry has a type like TypeDir.
func (e *Entry) Is(kind uint32) bool { return e.Mode&TypeMask == kind }

// HasData reports whether the entry is the first name of a regular file.
func (e *Entry) HasData() bool { return e.Is(TypeFile) && e.Link == "" }

// sameMetadata compares all but the stamps and the blocks.
func (e *Entry) sameMetadata(o *Entry) bool {
	name := e.Path == o.Path && e.Link == o.Link
	access := e.Mode == o.Mode && e.UID == o.UID && e.GID == o.GID
	content := e.Size == o.Size && e.Device == o.Device && e.Target == o.Target
	if !name || !access || !content {
		return false
	}
	return e.Mtime == o.Mtime && maps.EqualFunc(e.Xattrs, o.Xattrs, bytes.Equal)
}

// sameContent compares all but the stamps.
func (e *Entry) sameContent(o *Entry) bool {
	return e == o || e.sameMetadata(o) && e.Blocks.Equal(o.Blocks)
}

// Find returns the entry with a path, or nil.
func (x *Index) Find(path string) *Entry {
	i, found := slices.BinarySearchFunc(x.Entries, path, (*Entry).compare)
	if !found {
		return nil
	}
	return x.Entries[i]
}

func (e *Entry) compare(path string) int { return comparePaths(e.Path, path) }

// cursor finds entries faster than Find, if it is asked for paths in their order.
type cursor struct{ left []*Entry }

func (x *Index) cursor() *cursor { return &cursor{x.Entries} }

func (c *cursor) find(path string) *Entry {
	for ; len(c.left) > 0; c.left = c.left[1:] {
		if c.left[0].Path == path {
			return c.left[0]
		}
		isNext := len(c.left) > 1 && c.left[1].Path == path // the usual case, and quick to see
		if !isNext && c.left[0].compare(path) > 0 {
			break
		}
	}
	return nil
}

// comparePaths orders paths as an index does: a slash comes before any other byte.
func comparePaths(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// files returns the entries with data by their ids.
func (x *Index) files() map[uint64]*Entry {
	files := make(map[uint64]*Entry, len(x.Entries))
	for _, e := range x.Entries {
		if e.HasData() {
			files[e.id] = e
		}
	}
	return files
}
