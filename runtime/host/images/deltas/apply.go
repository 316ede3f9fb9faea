package deltas

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
)

// Delta is a delta whose header has been read.
type Delta struct {
	Header
	segments *bufio.Reader
}

// Open reads the header of a delta. The caller has to compare it with the layer that it wants.
func Open(r io.Reader) (*Delta, error) {
	d := &Delta{segments: bufio.NewReaderSize(r, maxHeader)}
	line, err := d.segments.ReadSlice('\n')
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
		return nil, err
	}
	if err != nil || json.Unmarshal(line, &d.Header) != nil || d.MediaType != MediaType {
		return nil, invalidf("it does not begin with a header of %s", MediaType)
	}
	if d.Base.Validate() != nil || d.Layer.Validate() != nil || d.Size <= 0 {
		return nil, invalidf("its header lacks a digest or the size")
	}
	if d.Codec != Tar && d.Codec != Tokens {
		return nil, invalidf("this program lacks its codec %.40q", d.Codec)
	}
	return d, nil
}

// applying has an element while a delta is applied, so that the bound on memory holds for the whole process.
var applying = make(chan struct{}, 1)

// Apply writes the layer, given the blob of the base. It writes at most Size bytes, and fails unless they have the
// digest Layer. Every error is an ErrInvalid, except those of w and ctx.
func (d *Delta) Apply(ctx context.Context, w io.Writer, base io.Reader) error {
	select {
	case applying <- struct{}{}:
		defer func() { <-applying }()
	case <-ctx.Done():
		return ctx.Err()
	}
	expanded := d.Codec.expanded(ctx, base)
	defer expanded.Close()
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		return err
	}
	defer decoder.Close()
	p := &patcher{ctx: ctx, segments: d.segments, base: expanded, decoder: decoder}
	out := &verifier{to: w, left: d.Size, sum: d.Layer.Verifier()}
	err = d.Codec.pack(out, p)
	switch {
	case out.err != nil:
		return out.err
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return invalidf("%w", err)
	case out.left > 0 || !out.sum.Verified():
		return invalidf("its result does not match the digest %s", d.Layer)
	}
	return nil
}

// verifier hashes the layer, and keeps it from growing past its size.
type verifier struct {
	to   io.Writer
	left int64
	sum  digest.Verifier
	err  error // of to
}

// Write implements io.Writer.
func (v *verifier) Write(p []byte) (n int, _ error) {
	if int64(len(p)) > v.left {
		return 0, errors.New("its result is larger than the layer")
	}
	v.left -= int64(len(p))
	_, _ = v.sum.Write(p)
	n, v.err = v.to.Write(p)
	return n, v.err
}

// patcher reads the expanded layer. It allocates each of its buffers once, so the heap does not grow with the layer.
type patcher struct {
	ctx      context.Context //nolint:containedctx // Read has none of its own
	segments *bufio.Reader
	base     io.Reader
	decoder  *zstd.Decoder

	window      []byte // what has been read of the base, from the start of the window on
	frame, part []byte
	unread      []byte // of the current segment
	wasShort    bool
	err         error
}

// Read implements io.Reader.
func (p *patcher) Read(buf []byte) (int, error) {
	if len(p.unread) == 0 && p.err == nil {
		p.unread, p.err = p.next()
	}
	if p.err != nil {
		return 0, p.err
	}
	n := copy(buf, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}

// next returns the part that the next segment gives, or io.EOF.
func (p *patcher) next() (part []byte, _ error) {
	if err := p.ctx.Err(); err != nil {
		return nil, err
	}
	if _, err := p.segments.Peek(1); err != nil {
		return nil, err
	}
	var fields [3]uint64
	for i := range fields {
		var err error
		if fields[i], err = binary.ReadUvarint(p.segments); err != nil {
			return nil, truncated("a segment", err)
		}
	}
	advance, windowSize, frameSize := fields[0], fields[1], fields[2]
	if advance > 1<<62 || windowSize > maxWindow || frameSize > maxFrame {
		return nil, errors.New("a segment is larger than the format allows")
	}
	part, err := p.slide(int64(advance), int(windowSize))
	if err == nil && frameSize > 0 {
		part, err = p.decode(int(frameSize), part)
	}
	if err != nil {
		return nil, err
	}
	if p.wasShort || len(part) == 0 {
		return nil, errors.New("a segment is smaller than the format allows")
	}
	p.wasShort = len(part) < minSegment
	return part, nil
}

// slide moves the window forward, and returns its first size bytes.
func (p *patcher) slide(advance int64, size int) ([]byte, error) {
	if p.window == nil {
		p.window = make([]byte, 0, maxWindow)
	}
	dropped := min(advance, int64(len(p.window)))
	p.window = p.window[:copy(p.window, p.window[dropped:])]
	if _, err := io.CopyN(io.Discard, p.base, advance-dropped); err != nil {
		return nil, truncated("the base", err)
	}
	if have := len(p.window); have < size {
		p.window = p.window[:size]
		if _, err := io.ReadFull(p.base, p.window[have:]); err != nil {
			return nil, truncated("the base", err)
		}
	}
	return p.window[:size], nil
}

func (p *patcher) decode(frameSize int, dictionary []byte) ([]byte, error) {
	if p.frame == nil {
		p.frame, p.part = make([]byte, maxFrame), make([]byte, 0, maxSegment)
	}
	frame := p.frame[:frameSize]
	if _, err := io.ReadFull(p.segments, frame); err != nil {
		return nil, truncated("a segment", err)
	}
	if err := p.decoder.ResetWithOptions(nil, zstd.WithDecoderDictRaw(0, dictionary)); err != nil {
		return nil, err
	}
	return p.decoder.DecodeAll(frame, p.part)
}

// truncated keeps an early end of the input from passing for the end of the layer.
func truncated(what string, err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read %s: %w", what, err)
}
