package deltas

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// Codec names a way to expand a layer, and to pack it into the same bytes again.
type Codec string

const (
	// Tar is for a layer that is not compressed. Its base may be.
	Tar Codec = "tar"
	// Tokens is for a gzip layer with a gzip base. It undoes only the Huffman coding, so it need not know which program
	// has compressed them.
	Tokens Codec = "gzip-tokens"
)

var (
	gzipMagic = []byte("\x1f\x8b")
	zstdMagic = []byte("\x28\xb5\x2f\xfd")
)

// maxZstdWindow is the most that the levels of zstd use, short of its long and ultra modes.
const maxZstdWindow = 8 << 20

// expand writes the form of a layer in which deltas of the codec compare it.
func (c Codec) expand(w io.Writer, blob io.Reader) error {
	in := bufio.NewReaderSize(blob, 64<<10)
	if c == Tokens {
		return gzipToTokens(w, in)
	}
	plain := io.Reader(in)
	magic, _ := in.Peek(len(zstdMagic)) // the next read returns the same error
	switch {
	case bytes.HasPrefix(magic, gzipMagic):
		r, err := gzip.NewReader(in)
		if err != nil {
			return err
		}
		plain = r
	case bytes.HasPrefix(magic, zstdMagic):
		r, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxZstdWindow))
		if err != nil {
			return err
		}
		defer r.Close()
		plain = r
	}
	_, err := io.Copy(w, plain)
	return err
}

func (c Codec) expanded(ctx context.Context, blob io.Reader) io.ReadCloser {
	return produce(ctx, func(_ context.Context, w io.Writer) error { return c.expand(w, blob) })
}

// pack is the reverse of expand.
func (c Codec) pack(w io.Writer, expanded io.Reader) error {
	if c == Tokens {
		return tokensToGzip(w, bufio.NewReaderSize(expanded, 64<<10))
	}
	_, err := io.Copy(w, expanded)
	return err
}

// codecOf returns the codec that gives the bytes of a layer back, or ErrCodec.
func codecOf(ctx context.Context, layer Blob) (Codec, error) {
	magic := make([]byte, len(zstdMagic))
	if _, err := io.ReadFull(layer.reader(), magic); err != nil {
		return "", err
	}
	if bytes.HasPrefix(magic, zstdMagic) {
		return "", ErrCodec
	}
	if !bytes.HasPrefix(magic, gzipMagic) {
		return Tar, nil
	}
	// The token form leaves out two liberties that no known compressor takes: padding that is not zero, and a second
	// spelling of the longest match.
	tokens := Tokens.expanded(ctx, layer.reader())
	defer tokens.Close()
	original := &comparer{with: layer.reader()}
	if Tokens.pack(original, tokens) != nil || original.n != layer.Size {
		return "", ErrCodec
	}
	return Tokens, nil
}

// comparer fails as soon as what is written to it differs from a reader.
type comparer struct {
	with io.Reader
	buf  []byte
	n    int64
}

// Write implements io.Writer.
func (c *comparer) Write(p []byte) (int, error) {
	c.buf = slices.Grow(c.buf[:0], len(p))[:len(p)]
	if _, err := io.ReadFull(c.with, c.buf); err != nil || !bytes.Equal(p, c.buf) {
		return 0, errors.New("the bytes differ")
	}
	c.n += int64(len(p))
	return len(p), nil
}
