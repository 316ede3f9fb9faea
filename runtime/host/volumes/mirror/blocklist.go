//go:build linux

package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// fileBlocks is what the copy knows of a regular file: its identity, and the checksums of its blocks with data.
type fileBlocks struct {
	path         string
	ino          uint64 // 0 if unknown, because the file was found on this disk
	size         int64
	mtime, ctime unix.Timespec
	settled      bool // later writes would have changed these times
	blocks       []block
}

type block struct {
	number int64
	sum    uint64
}

// truncateBlocks returns the blocks of a file after it was truncated. The block with the new end gets an unknown checksum: if this pass is
// interrupted, the next one has to send it, or make a hole there.
func truncateBlocks(all []block, was, is int64) []block {
	if is >= was {
		return all
	}
	all = slices.DeleteFunc(all, func(b block) bool { return b.number*chunk >= is })
	if n := len(all); n > 0 && all[n-1].number == is/chunk {
		all[n-1].sum = 0
	}
	return all
}

// key makes paths sort in the order of Walk.
func key(path string) string { return strings.ReplaceAll(path, "/", "\x00") }

func (k *fileBlocks) encode(b []byte) []byte {
	b = binary.AppendUvarint(text(b, k.path), k.ino)
	b = stamp(stamp(binary.AppendUvarint(b, uint64(k.size)), k.mtime), k.ctime) //nolint:gosec // never negative
	settled := byte(0)
	if k.settled {
		settled = 1
	}
	return append(b, settled)
}

func (r *Reader) known() *fileBlocks {
	k := &fileBlocks{path: r.Text(), ino: r.Number(), size: int64(r.Number()), mtime: r.time(), ctime: r.time()} //nolint:gosec // as it was written
	k.settled = r.Number() != 0
	return k
}

// sumsAtOnce is the number of checksums in a frame, since a large file has many.
const sumsAtOnce = 4096

const (
	listFile = 'f' // see encode
	listSums = 's' // number and checksum of blocks of that file
	listEnd  = 'e'
)

// write appends a file to a list.
func (k *fileBlocks) write(f *frames) error {
	if err := f.put(listFile, k.encode(nil)); err != nil {
		return err
	}
	for all := k.blocks; len(all) > 0; {
		n := min(len(all), sumsAtOnce)
		b := make([]byte, 0, 12*n)
		for _, x := range all[:n] {
			b = binary.LittleEndian.AppendUint64(binary.AppendUvarint(b, uint64(x.number)), x.sum) //nolint:gosec // never negative
		}
		if err := f.put(listSums, b); err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

// listReader reads a list of files in order.
type listReader struct {
	frames *frames
	next   *fileBlocks // still incomplete
	ended  bool
}

// read returns the next file, and nil after the last.
func (l *listReader) read() (*fileBlocks, error) {
	for !l.ended {
		kind, r, err := l.frames.get()
		if err != nil {
			return nil, err
		}
		k := l.next
		switch kind {
		case listFile:
			l.next = r.known()
		case listSums:
			for k != nil && len(r.Left) > 0 && r.Err == nil {
				b := block{number: int64(r.Number())} //nolint:gosec // as it was written
				if r.Err != nil || len(r.Left) < 8 {
					return nil, errFrame
				}
				b.sum = binary.LittleEndian.Uint64(r.Left)
				r.Left = r.Left[8:]
				k.blocks = append(k.blocks, b)
			}
			continue
		case listEnd:
			l.next, l.ended = nil, true
		default:
			return nil, fmt.Errorf("%w: %q in a list", errFrame, kind)
		}
		if r.Err != nil {
			return nil, r.Err
		}
		if k != nil {
			return k, nil
		}
	}
	return nil, nil
}

// cursor finds files in a list while the tree is walked in the same order.
type cursor struct {
	listReader
	at    *fileBlocks
	begun bool
}

// rest returns the next file after the last one found, and nil at the end.
func (c *cursor) rest() (*fileBlocks, error) {
	if c.begun {
		c.begun = false
		return c.at, nil
	}
	return c.read()
}

// find returns the file with a path, or nil.
func (c *cursor) find(path string) (*fileBlocks, error) {
	for want := key(path); ; {
		if !c.begun {
			var err error
			if c.at, err = c.read(); err != nil {
				return nil, err
			}
			c.begun = true
		}
		if c.at == nil || key(c.at.path) > want {
			return nil, nil
		}
		k := c.at
		c.begun = false
		if k.path == path {
			return k, nil
		}
	}
}

// skipBelow passes over the files in a directory and its subdirectories, and all before them.
func (c *cursor) skipBelow(dir string) error {
	prefix := strings.TrimPrefix(dir+"/", "/")
	_, err := c.find(prefix) // no file has this path, so the cursor stops at the first one after it
	for err == nil && c.at != nil && strings.HasPrefix(c.at.path, prefix) {
		c.at, err = c.read()
	}
	return err
}

// openList opens a list on disk. One that does not exist is empty.
func openList(path string) (*listReader, io.Closer, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return &listReader{ended: true}, io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, nil, err
	}
	return &listReader{frames: &frames{in: bufio.NewReaderSize(f, 64<<10)}}, f, nil
}
