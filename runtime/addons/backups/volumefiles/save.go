package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
)

// SaveVolume implements host.VolumeBackups.
func (s *Store) SaveVolume(ctx context.Context, w host.SaveVolumeRequest, emit func(host.BackupChunk) error) error {
	if w.Done {
		return s.removeSnapshot(ctx, w.Data, w.Snapshot)
	}
	b, err := encryption.OpenBlocksWithKey(w.Head, w.Key)
	if err != nil {
		return fmt.Errorf("backup of %s: its header %w", w.Data, err)
	}
	return s.withSource(ctx, w.Data, w.Snapshot, b, func(ctx context.Context, src source) error { return s.save(ctx, src, w, emit) })
}

func (s *Store) save(ctx context.Context, src source, w host.SaveVolumeRequest, emit func(host.BackupChunk) error) error {
	if err := emit(host.BackupChunk{Snapshot: src.About.Snapshot}); err != nil {
		return err
	}
	src.First = w.First
	if w.Directory == "" && w.Node == "" {
		src.Check = true
		_, err := src.Write(ctx, writerFunc(func(data []byte) error { return emit(host.BackupChunk{Data: data}) }))
		return err
	}
	file, err := s.Create(ctx, src, Destination{Directory: w.Directory, Node: w.Node}, func(n int64) error { return emit(host.BackupChunk{Written: n}) })
	if err != nil {
		return err
	}
	_ = s.removeSnapshot(ctx, w.Data, src.About.Snapshot) // the next backup tries again
	return emit(host.BackupChunk{File: file})
}

// writerFunc is an io.Writer that gets whole blocks.
type writerFunc func([]byte) error

// Write implements io.Writer.
func (s writerFunc) Write(b []byte) (int, error) {
	if err := s(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Destination is where a backup is stored: a Directory of this node, or another Node.
type Destination struct {
	Directory, Node string
	Keep            int // for a scheduled backup: how many of them to keep, the newest
	// IsScheduledSet means that retention goes by the whole set, in which only some volumes need have a schedule.
	IsScheduledSet bool
}

// Create creates a backup and returns the path of the file. It calls tell with the number of bytes written.
func (s *Store) Create(ctx context.Context, src source, to Destination, tell func(int64) error) (string, error) {
	p := host.PutBackupRequest{Data: src.About.VolumeID(), Head: src.Blocks.Header(), Directory: to.Directory, File: src.About.FileName(), Keep: to.Keep}
	if to.IsScheduledSet {
		p.Set, p.With = src.About.Set, strings.Fields(src.About.With)
	}
	from := func(next uint32) (io.ReadCloser, error) {
		src.First = next
		return &stream{ctx: ctx, source: src, progress: tell}, nil
	}
	if to.Node != "" && to.Node != s.Node {
		src.Check = true // that node gets no key, and can only verify checksums
		return s.Send(ctx, to.Node, p, from)
	}
	return s.keep(ctx, p, src.Blocks.Key(), from)
}

// stream creates a backup while it is read.
type stream struct {
	ctx        context.Context
	source     source
	progress   func(int64) error
	written    int64
	reportedAt time.Time
	pipe       *io.PipeReader
	done       chan struct{}
}

// WriteTo implements io.WriterTo, so that writing to a file needs no pipe.
func (s *stream) WriteTo(w io.Writer) (int64, error) {
	_, err := s.source.Write(s.ctx, writerFunc(func(b []byte) error {
		n, err := w.Write(b)
		s.written += int64(n)
		if err == nil && time.Since(s.reportedAt) > time.Second/2 {
			s.reportedAt, err = time.Now(), s.progress(s.written)
		}
		return err
	}))
	return s.written, err
}

// Read implements io.Reader.
func (s *stream) Read(b []byte) (int, error) {
	if s.pipe == nil {
		in, out := io.Pipe()
		s.pipe, s.done = in, make(chan struct{})
		go func() {
			defer close(s.done)
			_, err := s.WriteTo(out)
			_ = out.CloseWithError(err) // never fails; nil means the end
		}()
	}
	return s.pipe.Read(b)
}

// Close implements io.Closer.
func (s *stream) Close() error {
	if s.pipe == nil {
		return nil
	}
	_ = s.pipe.CloseWithError(errReaderClosed) // never fails
	<-s.done
	return nil
}

var errReaderClosed = errors.New("reader closed")
