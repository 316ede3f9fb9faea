package volumes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
)

// errWritten ends a direct read of data that a task is about to write.
var errWritten = errors.New("a task has started to use the volume")

// readers are the direct reads of a volume that are going on.
type readers struct {
	readersMu sync.Mutex
	cancels   map[*context.CancelCauseFunc]bool
}

// cancelReads ends all direct reads. Tasks come first: a backup can be repeated.
func (r *readers) cancelReads() {
	r.readersMu.Lock()
	defer r.readersMu.Unlock()
	for cancel := range r.cancels {
		(*cancel)(errWritten)
	}
	r.cancels = nil
}

// ReadDirect implements host.DirectReader.
func (s *Snapshots) ReadDirect(ctx context.Context, id string, read func(ctx context.Context, dir string, unchanged func() error) error) error {
	dir, err := s.data(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	x := s.volume(id)
	x.mu.Lock() // whoever changes the data from now on cancels the read
	x.readersMu.Lock()
	meta.SetEntry(&x.cancels, &cancel, true)
	x.readersMu.Unlock()
	x.mu.Unlock()
	defer func() {
		x.readersMu.Lock()
		defer x.readersMu.Unlock()
		delete(x.cancels, &cancel)
	}()
	// A task that was about to start already had the directory, and cancels nothing.
	unchanged := func() error {
		writers, err := s.tasks.Writers(dir)
		if len(writers) > 0 {
			return fmt.Errorf("%w: it is written by %s", host.ErrNotPossible, strings.Join(writers, ", "))
		}
		return errors.Join(err, context.Cause(ctx))
	}
	if err := unchanged(); err != nil {
		return err
	}
	if err = read(ctx, dir, unchanged); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
