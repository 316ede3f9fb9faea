package volumebackup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strings"

	"warren.io/warren/runtime/mirror"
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

// entry is the metadata of a file or directory.
type entry struct {
	path             string
	mode             uint32 // including its type, as in stat
	uid, gid         uint32
	device           uint64
	size             int64
	seconds          int64 // modification time
	nanoseconds      uint32
	target           string // of a symbolic link
	names, attribute []string
}

func text(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func (e *entry) encode(b []byte) []byte {
	b = text(append(b, recordEnd), e.path)
	for _, n := range []uint64{uint64(e.mode), uint64(e.uid), uint64(e.gid), e.device, uint64(e.size)} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, e.seconds), uint64(e.nanoseconds))
	b = binary.AppendUvarint(text(b, e.target), uint64(len(e.names)))
	for i, name := range e.names {
		b = text(text(b, name), e.attribute[i])
	}
	return b
}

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

func (c *cursor) entry() *entry {
	e := &entry{path: c.path(), mode: uint32(c.Number()), uid: uint32(c.Number()), gid: uint32(c.Number()), device: c.Number(), size: int64(c.Number())}
	e.seconds, e.nanoseconds, e.target = c.Signed(), uint32(c.Number()), c.Text()
	for n := c.Number(); n > 0 && c.Err == nil; n-- {
		e.names, e.attribute = append(e.names, c.Text()), append(e.attribute, c.Text())
	}
	if e.size < 0 || e.nanoseconds >= 1e9 {
		c.Fail(errRecord)
	}
	return e
}

// sink gets the records.
type sink interface {
	dir(path string) error
	data(path string, offset int64, data []byte) error
	end(e *entry) error
	link(path, target string) error
}

// decode passes the records of a block to a sink, and adds to the totals.
func decode(block []byte, to sink, t *Totals) error {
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

func (c *cursor) record(kind byte, to sink, t *Totals) error {
	switch kind {
	case recordDir:
		if p := c.path(); c.Err == nil {
			return to.dir(p)
		}
	case recordData:
		p, offset, data := c.path(), int64(c.Number()), c.Bytes()
		if c.Err == nil && offset < 0 {
			return errRecord
		}
		if c.Err == nil {
			t.Bytes += int64(len(data))
			return to.data(p, offset, data)
		}
	case recordEnd:
		if e := c.entry(); c.Err == nil {
			t.Entries++
			return to.end(e)
		}
	case recordLink:
		if p, target := c.path(), c.path(); c.Err == nil {
			t.Entries++
			return to.link(p, target)
		}
	default:
		return fmt.Errorf("%w: of kind %d", errRecord, kind)
	}
	return nil
}

// discardSink discards the records.
type discardSink struct{}

func (discardSink) dir(string) error                 { return nil }
func (discardSink) data(string, int64, []byte) error { return nil }
func (discardSink) end(*entry) error                 { return nil }
func (discardSink) link(string, string) error        { return nil }
