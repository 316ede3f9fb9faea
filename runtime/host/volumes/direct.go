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
	mu      sync.Mutex
	cancels map[*context.CancelCauseFunc]bool
}

func (r *readers) add(cancel context.CancelCauseFunc) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	meta.SetEntry(&r.cancels, &cancel, true)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.cancels, &cancel)
	}
}

// cancel ends all direct reads. Tasks come first: a backup can be repeated.
func (r *readers) cancel() {
	r.mu.Lock()
	defer r.mu.Unlock()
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
	unlock := s.store.custodian.lock(id) // whoever changes the data from now on cancels the read
	defer s.volume(id).readers.add(cancel)()
	unlock()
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
