package repository

import (
	"context"
	"fmt"
	"slices"

	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/volumebackup"
)

const (
	// WalkLayout names the sequence of calls that Walk makes for a backup. An interrupted restore resumes at a position
	// in that sequence, possibly with another release, so any change of the sequence needs a new number. So does a change
	// in how volumebackup divides the calls into blocks.
	WalkLayout = 1
	// pieceBlocks is the most that one call passes to a sink.
	pieceBlocks = 16
)

// Skipper is a sink that has the beginning of a tree from an earlier attempt.
type Skipper interface {
	// Skip takes the place of Data if it reports true. After the first false it is not called again.
	Skip(path string, offset int64, size int) (bool, error)
}

// Walk passes a backup to a sink. With a path it passes only what is at or below it, and the directories above it.
// Paths stay as they are in the backup. The tree is complete only if there is no error.
//
// The calls depend only on the backup and the path. Data that a Skipper skips is not fetched.
func (r *Repository) Walk(ctx context.Context, b Backup, path string, to volumebackup.Sink) error {
	o, err := r.open(ctx, b, path)
	if err != nil {
		return err
	}
	w := &walker{backup: o, to: to, piece: make([]byte, pieceBlocks*blockSize)}
	defer w.close()
	for i := range o.files {
		if err := w.entry(ctx, &o.files[i]); err != nil {
			return err
		}
	}
	for _, f := range slices.Backward(o.files) {
		if f.kind() != blocks.TypeDir {
			continue
		}
		if err := to.End(f.Entry); err != nil {
			return err
		}
	}
	return nil
}

// walker passes the entries of a backup to a sink.
type walker struct {
	backup  *openBackup
	to      volumebackup.Sink
	skipped int64        // blocks
	stream  *blockStream // nil until the sink needs data
	piece   []byte
}

func (w *walker) close() {
	if w.stream != nil {
		w.stream.close()
	}
}

func (w *walker) entry(ctx context.Context, f *file) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case f.link != "":
		return w.to.Link(f.Path, f.link)
	case f.kind() == blocks.TypeDir:
		return w.to.Dir(f.Path)
	}
	var offset int64
	for _, e := range f.extents {
		end := min(offset+int64(e.count)*blockSize, f.Size)
		for ; e.pack != 0 && offset < end; offset += int64(len(w.piece)) {
			if err := w.data(ctx, f.Path, offset, int(min(end-offset, int64(len(w.piece))))); err != nil {
				return err
			}
		}
		offset = end
	}
	return w.to.End(f.Entry)
}

func (w *walker) data(ctx context.Context, path string, offset int64, size int) error {
	if skipper, ok := w.to.(Skipper); ok && w.stream == nil {
		skipped, err := skipper.Skip(path, offset, size)
		if err != nil {
			return err
		}
		if skipped {
			w.skipped += int64(blocksFor(size))
			return nil
		}
	}
	if w.stream == nil {
		w.stream = w.backup.stream(ctx, dropBlocks(w.backup.extents(), w.skipped))
	}
	if err := w.stream.read(w.piece[:size]); err != nil {
		return fmt.Errorf("read %.200q: %w", path, err)
	}
	return w.to.Data(path, offset, w.piece[:size])
}

func blocksFor(size int) uint32 { return uint32((size + blockSize - 1) / blockSize) }

// dropBlocks removes the first n blocks from extents. Holes do not count.
func dropBlocks(extents []extent, n int64) []extent {
	for i := range extents {
		if e := &extents[i]; e.pack != 0 {
			dropped := uint32(min(n, int64(e.count)))
			e.first, e.count = e.first+dropped, e.count-dropped
			n -= int64(dropped)
		}
	}
	return extents
}

// read fills a buffer with the next blocks. What a short block lacks is zeros.
func (s *blockStream) read(into []byte) error {
	for len(into) > 0 {
		data, count, err := s.next(blocksFor(len(into)))
		if err != nil {
			return err
		}
		part := into[:min(len(into), int(count)*blockSize)]
		clear(part[copy(part, data):])
		into = into[len(part):]
	}
	return nil
}
