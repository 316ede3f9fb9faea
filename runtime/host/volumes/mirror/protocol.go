//go:build linux

package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"
)

// This file has the protocol for passes between two machines. The one with the copy (Receive) sends what it knows of each file since the last pass,
// in the order of Walk, and the one with the tree (Send) replies with the differences, in the same order. So neither needs to remember the other one,
// or to have the whole tree in memory.

// format starts both streams.
const format = "warren mirror 1\n"

// Messages of Send. Names are relative to the directory that was entered last.
const (
	msgDirectory = 'd' // name: the following entries are in it, until msgLeave
	msgLeave     = 'u' // metadata of the directory that ends
	msgSame      = 's' // name of an unchanged file
	msgFile      = 'f' // identity, metadata: changed blocks follow
	msgBlock     = 'b' // number, data
	msgHole      = 'h' // number of a block without data
	msgLink      = 'l' // name, path of the file that it is a hard link to
	msgOther     = 'o' // metadata of a file without data
	msgEnd       = 'e' // the end
	msgError     = '!' // error message
)

const maxFrame = chunk + 64<<10

// frames reads and writes messages of limited length.
type frames struct {
	in  *bufio.Reader
	out *bufio.Writer
	buf []byte
}

func framesOver(conn io.ReadWriter) *frames {
	return &frames{in: bufio.NewReaderSize(conn, 64<<10), out: bufio.NewWriterSize(conn, 240<<10)}
}

// put writes a message that consists of several parts.
func (f *frames) put(kind byte, parts ...[]byte) error {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	head := binary.AppendUvarint([]byte{kind}, uint64(n))
	if _, err := f.out.Write(head); err != nil {
		return err
	}
	for _, p := range parts {
		if _, err := f.out.Write(p); err != nil {
			return err
		}
	}
	return nil
}

var errFrame = errors.New("invalid message from the other side")

// get reads a message. It is valid until the next call.
func (f *frames) get() (kind byte, r *Reader, err error) {
	if kind, err = f.in.ReadByte(); err != nil {
		return 0, nil, err
	}
	n, err := binary.ReadUvarint(f.in)
	if err != nil {
		return 0, nil, err
	}
	if n > maxFrame {
		return 0, nil, fmt.Errorf("%w: of %d bytes", errFrame, n)
	}
	if uint64(cap(f.buf)) < n {
		f.buf = make([]byte, max(n, 4<<10))
	}
	if _, err := io.ReadFull(f.in, f.buf[:n]); err != nil {
		return 0, nil, err
	}
	return kind, &Reader{Left: f.buf[:n], Invalid: errFrame}, nil
}

func (r *Reader) time() unix.Timespec {
	return unix.Timespec{Sec: int64(r.Number()), Nsec: int64(r.Number())} //nolint:gosec // as it was written
}

func text(b []byte, s string) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }

func stamp(b []byte, t unix.Timespec) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(t.Sec)), uint64(t.Nsec)) //nolint:gosec // whole, and read back so
}

// encode returns all metadata of an entry.
func (e *Entry) encode() ([]byte, error) {
	attributes, err := e.Xattrs()
	if err != nil {
		return nil, err
	}
	target := ""
	if e.Is(unix.S_IFLNK) {
		if target, err = e.Target(); err != nil {
			return nil, err
		}
	}
	st := &e.Stat
	b := text(nil, e.name)
	for _, n := range []uint64{uint64(st.Mode), uint64(st.Uid), uint64(st.Gid), uint64(st.Rdev), uint64(st.Size)} { //nolint:unconvert // as wide as the machine has them
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(text(stamp(stamp(b, st.Atim), st.Mtim), target), uint64(len(attributes)))
	for name, value := range attributes {
		b = text(text(b, name), string(value))
	}
	return b, nil
}

// entry parses metadata.
func (r *Reader) entry() (*Entry, error) {
	e := &Entry{fd: -1, remote: &remoteInfo{xattrs: map[string][]byte{}}, name: r.Text()}
	st := &e.Stat
	st.Mode, st.Uid, st.Gid = uint32(r.Number()), uint32(r.Number()), uint32(r.Number()) //nolint:gosec // as they were written
	st.Rdev, st.Size = r.Number(), int64(r.Number())                                     //nolint:gosec,unconvert // the same
	st.Atim, st.Mtim = r.time(), r.time()
	e.remote.target = r.Text()
	for range r.Number() {
		if r.Err != nil {
			break
		}
		name := r.Text()
		e.remote.xattrs[name] = []byte(r.Text())
	}
	return e, r.Err
}
