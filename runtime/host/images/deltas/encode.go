package deltas

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
)

// MinLayer is the size from which a layer is worth a delta. Below it, looking for one costs as much as it saves.
const MinLayer = 16 << 10

// MaxDigests is how many layers one call of the service Layers may name. Each costs the node a search.
const MaxDigests = 256

// Reasons why there is no delta.
var (
	ErrCodec    = errors.New("deltas need layers that are compressed with gzip, or not at all")
	ErrNoSaving = errors.New("it has too little in common with the earlier version")
)

// Encoder makes deltas. It keeps the expanded layers, which have the size of the unpacked ones, in temporary files.
type Encoder struct {
	dir      string
	zstd     *zstd.Encoder
	expanded map[form]*expansion
	codecs   map[digest.Digest]Codec
	results  map[Header]Result // empty for ErrNoSaving
}

// form is a layer under a codec.
type form struct {
	layer digest.Digest
	codec Codec
}

type expansion struct {
	file   *os.File
	digest digest.Digest // under the codec Tar, this is the diff ID
	chunker
}

// NewEncoder returns an encoder whose files are in a new directory below dir, or below the default one for "".
func NewEncoder(dir string) (*Encoder, error) {
	compressor, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression),
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxWindow+maxSegment), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	dir, err = os.MkdirTemp(dir, "warren-delta-")
	if err != nil {
		return nil, err
	}
	return &Encoder{dir: dir, zstd: compressor, expanded: map[form]*expansion{}, codecs: map[digest.Digest]Codec{},
		results: map[Header]Result{}}, nil
}

// Close removes the files of the encoder, and those of its results.
func (e *Encoder) Close() error {
	for _, x := range e.expanded {
		_ = x.file.Close()
	}
	return os.RemoveAll(e.dir)
}

// Forget removes the expanded forms of a layer that no further delta needs.
func (e *Encoder) Forget(layer digest.Digest) {
	for key, x := range e.expanded {
		if key.layer == layer {
			_ = x.file.Close()
			_ = os.Remove(x.file.Name()) // or Close does
			delete(e.expanded, key)
		}
	}
}

// Result is a delta in a file.
type Result struct {
	Header Header
	File   string
	Digest digest.Digest
	Size   int64
}

// Encode makes a delta to a layer from the most similar of some bases, or from the first if none is similar. It returns
// ErrCodec for a layer that can have no delta, and ErrNoSaving unless the delta saves a quarter of the layer.
func (e *Encoder) Encode(ctx context.Context, layer Blob, bases []Blob) (_ Result, err error) {
	if e.codecs[layer.Digest] == "" {
		if e.codecs[layer.Digest], err = codecOf(ctx, layer); err != nil {
			return Result{}, err
		}
	}
	codec := e.codecs[layer.Digest]
	p, err := e.choose(ctx, layer, bases, codec)
	if err != nil {
		return Result{}, err
	}
	h := Header{MediaType: MediaType, Codec: codec, Base: p.baseBlob, Layer: layer.Digest, Size: layer.Size}
	return e.writeOnce(ctx, h, p, layer.Size)
}

// EncodeArchive is like Encode, but makes the delta between the tar archives in the layers, and names them by their
// diff IDs. So it applies to a base in any compression, and gives the archive instead of the blob.
func (e *Encoder) EncodeArchive(ctx context.Context, layer Blob, bases []Blob) (Result, error) {
	p, err := e.choose(ctx, layer, bases, Tar)
	if isBeyondNodes(err) {
		return Result{}, ErrCodec
	}
	if err != nil {
		return Result{}, err
	}
	h := Header{MediaType: MediaType, Codec: Tar, Base: p.base.digest, Layer: p.layer.digest, Size: p.layer.size}
	return e.writeOnce(ctx, h, p, layer.Size)
}

// pair is a layer and its base, both expanded.
type pair struct {
	layer, base *expansion
	baseBlob    digest.Digest
	anchors     []anchor
}

// choose pairs a layer with the most similar of some bases.
func (e *Encoder) choose(ctx context.Context, layer Blob, bases []Blob, c Codec) (best pair, _ error) {
	target, err := e.expand(ctx, layer, c)
	if err != nil {
		return best, err
	}
	for _, b := range bases {
		candidate, err := e.expand(ctx, b, c)
		if isBeyondNodes(err) {
			continue
		}
		if err != nil {
			return best, err
		}
		if shared := align(target.chunks, candidate.chunks); best.base == nil || len(shared) > len(best.anchors) {
			best = pair{target, candidate, b.Digest, shared}
		}
	}
	if best.base == nil {
		return best, ErrNoSaving
	}
	return best, nil
}

// isBeyondNodes reports whether an error of expand is about the form of a layer, so that a node would get it, too.
func isBeyondNodes(err error) bool {
	return errors.Is(err, errGzip) || errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded)
}

func (e *Encoder) expand(ctx context.Context, b Blob, c Codec) (*expansion, error) {
	key := form{b.Digest, c}
	if x := e.expanded[key]; x != nil {
		return x, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(e.dir, "layer-")
	if err != nil {
		return nil, err
	}
	x, sum := &expansion{file: file}, digest.Canonical.Digester()
	if err := c.expand(io.MultiWriter(file, &x.chunker, sum.Hash()), b.reader()); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("expand layer %s: %w", b.Digest, err)
	}
	x.digest, e.expanded[key] = sum.Digest(), x
	return x, nil
}

// writeOnce lets the versions that share a base share the work, unless the caller has taken the file away.
func (e *Encoder) writeOnce(ctx context.Context, h Header, p pair, whole int64) (Result, error) {
	result, isKnown := e.results[h]
	if isKnown && result.File == "" {
		return result, ErrNoSaving
	}
	if _, err := os.Stat(result.File); err == nil {
		return result, nil
	}
	result, err := e.writeFile(ctx, h, p, whole)
	if err == nil || errors.Is(err, ErrNoSaving) {
		e.results[h] = result
	}
	return result, err
}

// writeFile writes a delta, unless it saves too little of a download that has the size whole.
func (e *Encoder) writeFile(ctx context.Context, h Header, p pair, whole int64) (Result, error) {
	file, err := os.CreateTemp(e.dir, "delta-")
	if err != nil {
		return Result{}, err
	}
	sum, size := digest.Canonical.Digester(), &budget{left: whole * 3 / 4}
	out := bufio.NewWriter(io.MultiWriter(size, file, sum.Hash()))
	err = json.NewEncoder(out).Encode(h)
	if err == nil {
		err = e.writeSegments(ctx, out, p.layer, p.base, p.anchors)
	}
	if err == nil {
		err = out.Flush()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(file.Name())
		return Result{}, err
	}
	return Result{Header: h, File: file.Name(), Digest: sum.Digest(), Size: size.used}, nil
}

// budget ends the work on a delta as soon as it is too large to be worth applying.
type budget struct{ used, left int64 }

// Write implements io.Writer.
func (b *budget) Write(p []byte) (int, error) {
	b.used += int64(len(p))
	if b.left -= int64(len(p)); b.left < 0 {
		return 0, ErrNoSaving
	}
	return len(p), nil
}

func (e *Encoder) writeSegments(ctx context.Context, w io.Writer, layer, base *expansion, anchors []anchor) error {
	partBuf, windowBuf := make([]byte, maxSegment), make([]byte, maxWindow)
	var frame []byte
	var position int64 // of the last window
	for _, s := range plan(anchors, layer.size, base.size) {
		if err := ctx.Err(); err != nil {
			return err
		}
		window := windowFor(s.source, span{position, base.size})
		part, dictionary := partBuf[:s.part.size()], windowBuf[:window.size()]
		if err := errors.Join(layer.readAt(part, s.part.start), base.readAt(dictionary, window.start)); err != nil {
			return err
		}
		frame = frame[:0]
		offset := s.source.start - window.start
		if offset >= 0 && offset < window.size() && bytes.HasPrefix(dictionary[offset:], part) {
			window = span{s.source.start, s.source.start + s.part.size()}
		} else {
			if err := e.zstd.ResetWithOptions(nil, zstd.WithEncoderDictRaw(0, dictionary)); err != nil {
				return err
			}
			frame = e.zstd.EncodeAll(part, frame)
		}
		var fields []byte
		for _, n := range []int64{window.start - position, window.size(), int64(len(frame))} {
			fields = binary.AppendUvarint(fields, uint64(n))
		}
		if _, err := w.Write(append(fields, frame...)); err != nil {
			return err
		}
		position = window.start
	}
	return nil
}

func (x *expansion) readAt(p []byte, offset int64) error {
	_, err := io.ReadFull(io.NewSectionReader(x.file, offset, int64(len(p))), p)
	return err
}
