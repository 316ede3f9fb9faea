package volumebackup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// The types of records. Numbers are varints, strings are prefixed with their length. A path is relative; that of the volume itself is empty.
const (
	recordDir   = 'd'      // path: a directory begins; its content follows, then its recordEnd
	recordData  = 'w'      // path, offset, bytes of a file
	recordEnd   = 'e'      // entry: the file or directory is complete
	recordLink  = 'l'      // path, path of the file that it is a hard link to
	maxPath     = 64 << 10 // more than PATH_MAX: trees are walked and restored one directory at a time
	leastData   = 64 << 10 // space that a block must have left to continue a large file there
	numberBytes = binary.MaxVarintLen64
)

func text(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func (e Entry) encode() []byte {
	b := text([]byte{recordEnd}, e.Path)
	for _, n := range []uint64{uint64(e.Mode), uint64(e.UID), uint64(e.GID), e.Device, uint64(e.Size)} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, e.ModTime.Unix()), uint64(e.ModTime.Nanosecond()))
	b = binary.AppendUvarint(text(b, e.Target), uint64(len(e.Xattrs)))
	for _, name := range e.xattrNames() {
		b = text(text(b, name), e.Xattrs[name])
	}
	return b
}

func (e Entry) xattrNames() []string { return slices.Sorted(maps.Keys(e.Xattrs)) }

var errRecord = errors.New("has a record that this version of warren cannot read")

// cursor parses records.
type cursor struct{ mirror.Reader }

// path parses a path, and refuses any that leads out of the volume.
func (c *cursor) path() string {
	p := c.Text()
	if err := checkPath(p); err != nil {
		c.Fail(fmt.Errorf("%w: %w", errRecord, err))
		return ""
	}
	return p
}

// checkPath applies the rules of Linux on every system, since a backup may be read anywhere.
func checkPath(p string) error {
	switch {
	case len(p) >= maxPath:
		return fmt.Errorf("the path that begins with %.80q has %d bytes; a backup holds paths of less than %d", p, len(p), maxPath)
	case p != "" && (path.Clean("/"+p) != "/"+p || strings.ContainsRune(p, 0)):
		return fmt.Errorf("%.80q is not a path in a volume", p)
	}
	return nil
}

func (c *cursor) entry() Entry {
	e := Entry{Path: c.path(), Mode: uint32(c.Number()), UID: uint32(c.Number()), GID: uint32(c.Number()), Device: c.Number(), Size: int64(c.Number())}
	seconds, nanoseconds := c.Signed(), uint32(c.Number())
	e.ModTime, e.Target, e.Xattrs = time.Unix(seconds, int64(nanoseconds)), c.Text(), map[string]string{}
	for n := c.Number(); n > 0 && c.Err == nil; n-- {
		name := c.Text()
		e.Xattrs[name] = c.Text()
	}
	if e.Size < 0 || nanoseconds >= 1e9 {
		c.Fail(errRecord)
	}
	return e
}

// decode passes the records of a block to a sink, and adds to the totals.
func decode(block []byte, to Sink, t *Totals) error {
	c := &cursor{mirror.Reader{Left: block, Invalid: errRecord}}
	for len(c.Left) > 0 && c.Err == nil {
		kind := c.Left[0]
		c.Left = c.Left[1:]
		if err := c.record(kind, to, t); err != nil {
			return err
		}
	}
	return c.Err
}

func (c *cursor) record(kind byte, to Sink, t *Totals) error {
	switch kind {
	case recordDir:
		if p := c.path(); c.Err == nil {
			return to.Dir(p)
		}
	case recordData:
		p, offset, data := c.path(), int64(c.Number()), c.Bytes()
		if c.Err == nil && offset < 0 {
			return errRecord
		}
		if c.Err == nil {
			t.Bytes += int64(len(data))
			return to.Data(p, offset, data)
		}
	case recordEnd:
		if e := c.entry(); c.Err == nil {
			t.Entries++
			return to.End(e)
		}
	case recordLink:
		if p, target := c.path(), c.path(); c.Err == nil {
			t.Entries++
			return to.Link(p, target)
		}
	default:
		return fmt.Errorf("%w: of kind %d", errRecord, kind)
	}
	return nil
}
