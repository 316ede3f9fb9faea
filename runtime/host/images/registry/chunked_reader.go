package registry

import (
	"errors"
	"io"
	"slices"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// errNoRanges means that a registry sends content only from some point to its end.
var errNoRanges = errors.New("the registry does not support partial downloads of a layer")

// chunkedReader reads a layer. What other layers have comes from them, the rest from the registry. Whoever reads has to check the digest: tables of contents
// can be wrong.
type chunkedReader struct {
	// Layer is what is read.
	Layer ocispec.Descriptor
	// Whole reads it from the registry alone.
	Whole io.ReadSeekCloser
	// Part requests a part of it.
	Part func(start, end int64) (io.ReadCloser, error)
	// Others returns the layers that are here.
	Others func(yield func(tocLayer) bool)
	// OnReuse is called before the first byte that comes from one of them.
	OnReuse func()
	// Tail has what was received of the end of the layer, also by earlier readers.
	Tail *chunkedTail

	at       int64
	plain    bool // Whole does it alone
	parts    []chunkPart
	open     []chunkedContent
	request  io.ReadCloser // of the part at the position; nil: none yet
	received int
}

// chunkedTail is the end of a layer, from its table of contents on. Users keep it, since a connection may not last until it is complete.
type chunkedTail struct{ data []byte }

// Received returns how many bytes have come from the registry since the last call.
func (r *chunkedReader) Received() (n int) {
	n, r.received = r.received, 0
	return n
}

// Read implements io.Reader. It returns no bytes and no error while it receives the table of contents.
func (r *chunkedReader) Read(p []byte) (n int, err error) {
	at, _ := positionOf(r.Layer)
	if r.parts == nil && !r.plain {
		if err := r.prepare(at, len(p)); !errors.Is(err, errNoRanges) {
			return 0, err
		}
		r.readWhole()
	}
	switch {
	case r.plain:
		n, err = r.Whole.Read(p)
		r.received += n
	case r.at >= at.tail():
		if n = copy(p, r.Tail.data[r.at-at.tail():]); n == 0 {
			err = io.EOF
		}
	default:
		n, err = r.readPart(p)
	}
	r.at += int64(n)
	return n, err
}

// readWhole goes on without what is here.
func (r *chunkedReader) readWhole() {
	r.hangUp()
	r.plain = true
	_, _ = r.Whole.Seek(r.at, io.SeekStart) // it fails when it is read
}

// prepare receives some of the end of the layer and, when that is complete, decides where everything comes from.
func (r *chunkedReader) prepare(at tocPosition, most int) error {
	if r.at >= at.tail() {
		r.readWhole()
		return nil
	}
	if have, size := at.tail()+int64(len(r.Tail.data)), r.Layer.Size; have < size {
		p := make([]byte, min(int64(most), size-have))
		n, err := r.receive(p, have, size)
		r.Tail.data = append(r.Tail.data, p[:n]...)
		if have+int64(n) < size {
			return err
		}
	}
	r.hangUp()
	table := at.offset - at.tail()
	pieces, err := readTOC(r.Tail.data[table:table+at.length], at)
	if err != nil {
		r.readWhole()
		return nil
	}
	var found map[chunkKey]*chunkOrigin
	found, r.open = search(pieces, r.Others)
	r.parts = plan(pieces, found, at.tail())
	if len(r.open) > 0 {
		r.OnReuse()
	}
	return nil
}

func (r *chunkedReader) readPart(p []byte) (n int, err error) {
	i, _ := slices.BinarySearchFunc(r.parts, r.at, func(x chunkPart, at int64) int {
		if x.end <= at {
			return -1
		}
		return 1
	})
	x := r.parts[i]
	p = p[:min(int64(len(p)), x.end-r.at)]
	if x.from != nil {
		if n, _ = x.from.ReadAt(p, x.at+r.at-x.start); n < len(p) {
			r.readWhole()
			return 0, nil
		}
		return n, nil
	}
	n, err = r.receive(p, r.at, x.end)
	switch {
	case errors.Is(err, errNoRanges):
		r.readWhole()
		return 0, nil
	case r.at+int64(n) == x.end:
		r.hangUp()
		return n, nil
	}
	return n, err
}

// receive reads what the registry has between two positions.
func (r *chunkedReader) receive(p []byte, start, end int64) (n int, err error) {
	if r.request == nil {
		if r.request, err = r.Part(start, end); err != nil {
			return 0, err
		}
	}
	n, err = r.request.Read(p)
	r.received += n
	if errors.Is(err, io.EOF) { // the caller knows where the end is
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func (r *chunkedReader) hangUp() {
	if r.request != nil {
		_ = r.request.Close()
		r.request = nil
	}
}

// Seek implements io.Seeker.
func (r *chunkedReader) Seek(offset int64, whence int) (int64, error) {
	if whence == io.SeekCurrent {
		offset, whence = r.at+offset, io.SeekStart
	}
	at, err := r.Whole.Seek(offset, whence)
	if err == nil && at != r.at {
		r.hangUp()
		r.at = at
	}
	return at, err
}

// Close implements io.Closer.
func (r *chunkedReader) Close() error {
	r.hangUp()
	for _, c := range r.open {
		_ = c.Close()
	}
	return r.Whole.Close()
}
