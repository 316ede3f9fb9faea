package blocks

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// Greeting starts a round. It is as long as that of package mirror, so that a sender can tell which one follows.
const Greeting = "warren blocks version 1\r\n"

// accepted is the byte with which a Sender answers the greeting.
const accepted = 'B'

// The kinds of frames. A replica's journal and index are made of the same frames as the protocol.
const (
	frameRequest  = 'q' // key, digest of the base, live, memory limit, kind of digest; a delta with the partial files follows
	frameMiss     = 'm' // the sender does not know the base, and asks for it as a delta
	frameBlock    = 'b' // file, inode, number, data
	frameDrop     = 'x' // a file that is not needed any more
	frameResult   = 'r' // digest, time, statistics; a delta follows, unless the digest is that of the base
	frameDelta    = 'd' // records
	frameDeltaEnd = 'e' // the last records
	frameError    = '!' // why the sender gives up
)

const (
	headerSize = 9 // kind, length, checksum
	maxFrame   = 17 << 20
)

var errInvalid = errors.New("invalid data")

// frameWriter writes compressed frames.
type frameWriter struct {
	*bufio.Writer
	buffer []byte
}

func newFrameWriter(w io.Writer) *frameWriter {
	return &frameWriter{Writer: bufio.NewWriterSize(w, 128<<10)}
}

func (w *frameWriter) put(kind byte, payload []byte) error {
	room := headerSize + s2.MaxEncodedLen(len(payload))
	w.buffer = slices.Grow(w.buffer[:0], room)[:room]
	packed := s2.Encode(w.buffer[headerSize:], payload)
	w.buffer[0] = kind
	binary.LittleEndian.PutUint32(w.buffer[1:], uint32(len(packed)))
	binary.LittleEndian.PutUint32(w.buffer[5:], crc32.Update(uint32(kind), castagnoli, packed))
	_, err := w.Write(w.buffer[:headerSize+len(packed)])
	return err
}

// frameReader reads frames, and never more than it returns.
type frameReader struct {
	in      io.Reader
	raw     []byte // the last frame as it was read
	payload []byte
}

// get returns the next frame, which is valid until the next call.
func (r *frameReader) get() (kind byte, m *mirror.Reader, err error) {
	r.raw = r.raw[:0]
	if err := r.fill(headerSize); err != nil {
		return 0, nil, err
	}
	kind, length := r.raw[0], binary.LittleEndian.Uint32(r.raw[1:])
	if length > maxFrame {
		return 0, nil, fmt.Errorf("%w: a frame of %d bytes", errInvalid, length)
	}
	if err := r.fill(int(length)); err != nil {
		return 0, nil, err
	}
	packed := r.raw[headerSize:]
	intact := crc32.Update(uint32(kind), castagnoli, packed) == binary.LittleEndian.Uint32(r.raw[5:])
	if n, err := s2.DecodedLen(packed); !intact || err != nil || n > maxFrame {
		return 0, nil, fmt.Errorf("%w: a damaged frame", errInvalid)
	}
	if r.payload, err = s2.Decode(r.payload[:cap(r.payload)], packed); err != nil {
		return 0, nil, fmt.Errorf("%w: %v", errInvalid, err)
	}
	return kind, &mirror.Reader{Left: r.payload, Invalid: errInvalid}, nil
}

func (r *frameReader) fill(n int) error {
	have := len(r.raw)
	r.raw = slices.Grow(r.raw, n)[:have+n]
	_, err := io.ReadFull(r.in, r.raw[have:])
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

func parseHash(m *mirror.Reader) (h Hash) {
	copy(h[:], m.Bytes())
	return h
}

// maxFileSize keeps all offsets far from an overflow.
const maxFileSize = 1 << 62

func parseBlock(m *mirror.Reader) (Block, error) {
	file, inode, number := m.Number(), m.Number(), m.Number()
	if number >= maxFileSize/Size || len(m.Left) > Size {
		m.Fail(errInvalid)
	}
	return Block{file: file, inode: inode, Number: int64(number), Data: m.Left}, m.Err
}
