package cachestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// disk is the file system of a file. What a method has done survives a power cut.
type disk interface {
	// Load returns the file, or fs.ErrNotExist.
	Load() ([]byte, error)
	// WriteAt writes at an offset and removes what was behind it.
	WriteAt(data []byte, at int64) error
	// Replace replaces the whole file, so that there is always the old or the new one.
	Replace(data []byte) error
}

// file is an open file. Only one goroutine may write.
type file struct {
	content
	disk         disk
	eraseDeleted []string // kinds of which deleted objects are erased
	damage       error    // found when it was opened
	size         int64
	compactSize  int64 // size when it was last rewritten
	uncertain    bool  // a write has failed, so the contents on disk are unknown
}

// rewriteSlack is how far the file may grow beyond four times its shortest size before it is rewritten.
const rewriteSlack = 128 << 10

// openFile reads the file if it has the same owner. An error does not keep the node from starting: it is in damage, and the next write may
// fail, too.
func openFile(d disk, h header) *file {
	f := &file{disk: d, content: content{header: h, records: map[meta.Key]record{}}}
	data, err := d.Load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.damage, f.uncertain = err, true
		return f
	}
	was, good, damage := decodeFile(data)
	f.size, f.compactSize, f.damage = int64(good), int64(good), damage
	mine := good > 0 && was.header == h
	if mine {
		f.content = was
	}
	if !mine || damage != nil { // appended frames could not be read after the damaged part
		f.damage = errors.Join(damage, f.rewrite())
	}
	return f
}

// rewrite replaces the file by the shortest one.
func (f *file) rewrite() error {
	data, err := f.encode()
	if err == nil {
		err = f.disk.Replace(data)
	}
	if f.uncertain = err != nil; err == nil {
		f.size, f.compactSize = int64(len(data)), int64(len(data))
	}
	return err
}

// write saves the present state of objects, nil for those that are gone. It returns the bytes written, 0 if nothing has changed.
func (f *file) write(now map[meta.Key]*record, seen store.Revision, at time.Time) (int, error) {
	n := fileUpdate{At: at.UnixMilli(), Seen: seen}
	for key, r := range now {
		if c, ok := f.differs(key, r); ok {
			n.Objects = append(n.Objects, c)
		}
	}
	if len(n.Objects) == 0 && !f.uncertain {
		return 0, nil
	}
	sortChanges(n.Objects)
	data, err := encodeFrame(n)
	if err != nil {
		return 0, err
	}
	f.apply(now, n)
	if f.uncertain || slices.ContainsFunc(n.Objects, f.mustErase) || f.size+int64(len(data)) > 4*f.compactSize+rewriteSlack {
		return int(f.compactSize), f.rewrite()
	}
	if err := f.disk.WriteAt(data, f.size); err != nil {
		f.uncertain = true
		return 0, err
	}
	f.size += int64(len(data))
	return len(data), nil
}

// mustErase reports whether earlier data of an object must not stay in the file.
func (f *file) mustErase(c objectChange) bool {
	kind, _, _ := strings.Cut(c.Key, "/")
	return c.Drop && slices.Contains(f.eraseDeleted, kind)
}

func (f *file) differs(key meta.Key, r *record) (objectChange, bool) {
	c := objectChange{Key: key.String()}
	old, had := f.records[key]
	if r == nil {
		c.Drop = true
		return c, had
	}
	c.Mine, c.Gone = r.Mine, r.Gone
	if r.Base == nil && old.Base != nil { // a patch cannot express that; the object was made here and the managers do not have it
		r.Base = patch{}
	}
	c.Base = diff(old.Base, r.Base)
	return c, !had || c.Base != nil || old.Gone != r.Gone || len(diff(old.Mine, r.Mine)) > 0
}

func (f *file) apply(now map[meta.Key]*record, n fileUpdate) {
	for key, r := range now {
		if r == nil {
			delete(f.records, key)
		} else {
			f.records[key] = *r
		}
	}
	f.seen, f.at = max(f.seen, n.Seen), time.UnixMilli(n.At)
}

func sortChanges(all []objectChange) {
	slices.SortFunc(all, func(a, b objectChange) int { return strings.Compare(a.Key, b.Key) })
}

// Name is the name of the file in its directory.
const Name = "journal"

// onDisk is a directory of this machine.
type onDisk string

func (d onDisk) path() string { return filepath.Join(string(d), Name) }

// Load implements disk.
func (d onDisk) Load() ([]byte, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	return os.ReadFile(d.path())
}

// WriteAt implements disk.
func (d onDisk) WriteAt(data []byte, at int64) (err error) {
	defer stall.Track()()
	f, err := os.OpenFile(d.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if info, err := f.Stat(); err != nil || info.Size() < at {
		return errors.Join(err, fmt.Errorf("%s is truncated", d.path()))
	} else if info.Size() > at {
		if err := f.Truncate(at); err != nil {
			return err
		}
	}
	if _, err := f.WriteAt(data, at); err != nil {
		return err
	}
	return f.Sync()
}

// Replace implements disk.
func (d onDisk) Replace(data []byte) error {
	return durable.Write(d.path(), data)
}
