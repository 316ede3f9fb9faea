// Package deltas turns one layer of an image into another, with a delta that is much smaller than either.
//
// Applying a delta gives the exact bytes of the layer, so the digest in the image's manifest verifies the result, and
// nothing else on a node has to know where the layer came from. Compression hides what two layers share. A delta
// therefore compares their expanded forms, and names the codec that expands the base and packs the result again.
//
// A tar archive is a layer, too, whose digest is the diff ID. A delta between two of them has the same format. It serves
// a node that has the base in another compression, and layers whose compression no codec can repeat.
//
// A delta is a line of JSON, the Header, followed by segments. Each segment gives the next part of the expanded layer:
//
//	uvarint  how far the window on the expanded base moves forward
//	uvarint  the length of the window
//	uvarint  the length of a zstd frame, or 0 if the part equals the window
//	bytes    the frame, which has the window as its dictionary
//
// The window never moves back. So a node reads the base once, from its compressed blob, and needs no temporary file.
package deltas

import (
	"context"
	_ "crypto/sha256" // for package digest
	"errors"
	"fmt"
	"io"

	"github.com/opencontainers/go-digest"
)

// MediaType is the media type of a delta, and the first field of its header.
const MediaType = "application/vnd.warren.layer-delta.v1"

// These limits are part of the format. They bound the memory and the time that a delta can cost a node.
const (
	maxHeader  = 4 << 10
	maxWindow  = 12 << 20
	maxSegment = 4 << 20
	minSegment = 16 << 10 // except for the last one
	maxFrame   = maxSegment + 64<<10
)

// ErrInvalid means that a delta cannot give the layer, however often it is applied.
var ErrInvalid = errors.New("invalid delta")

// ErrInterrupted means that a delta has partly arrived, so the next attempt is to resume it.
var ErrInterrupted = errors.New("the download has broken off")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

// Header says what a delta needs, and what it gives.
type Header struct {
	MediaType string        `json:"mediaType"`
	Codec     Codec         `json:"codec"`
	Base      digest.Digest `json:"base"`
	Layer     digest.Digest `json:"layer"`
	Size      int64         `json:"size"` // of the layer
}

// Blob is a layer as an image has it, usually compressed.
type Blob struct {
	Digest digest.Digest
	Size   int64
	Data   io.ReaderAt
}

func (b Blob) reader() io.Reader { return io.NewSectionReader(b.Data, 0, b.Size) }

// producer reads what a function writes. Close ends that function, and waits for it.
type producer struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   chan struct{}
}

func produce(ctx context.Context, write func(context.Context, io.Writer) error) io.ReadCloser {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	p := producer{r, cancel, make(chan struct{})}
	go func() {
		defer close(p.done)
		w.CloseWithError(write(ctx, w))
	}()
	return p
}

// Close implements io.Closer.
func (p producer) Close() error {
	p.cancel()
	err := p.PipeReader.Close()
	<-p.done
	return err
}
