package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// errSlow ends a stream whose reader does not keep up. It counts as compacted, so that the reader lists again.
var errSlow = fmt.Errorf("the watch fell behind and was closed; list again: %w", store.ErrCompacted)

// flushTimeout is how long a stream that failed may take to send what is left.
const flushTimeout = time.Second

// maxLag is for how many times its patience a sendQueue tolerates a reader that lags but goes on reading.
const maxLag = 4

// sendQueue sends messages in the background. A slow or stuck reader holds up only itself, for a limited time and with a limited number of messages
// in memory.
type sendQueue[T any] struct {
	queue   chan T
	ended   chan struct{} // closed when the sender has returned; err is set then
	err     error
	emptyAt time.Time // when put last found the queue empty
}

// newSendQueue starts sending, until finish is called or ctx ends. send gets the next message and a channel with more.
func newSendQueue[T any](ctx context.Context, size int, send func(next T, more <-chan T) error) *sendQueue[T] {
	o := &sendQueue[T]{queue: make(chan T, size), ended: make(chan struct{})}
	go o.run(ctx, send)
	return o
}

func (o *sendQueue[T]) run(ctx context.Context, send func(T, <-chan T) error) {
	defer close(o.ended)
	defer func() {
		if p := recover(); p != nil {
			o.err = fmt.Errorf("send: %v", p)
		}
	}()
	for {
		select {
		case m, ok := <-o.queue:
			if !ok {
				return
			}
			if o.err = send(m, o.queue); o.err != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// put queues a message. If the queue is full, it waits for at most patience, and at most until maxLag times that after the queue was last empty.
// Without patience it waits for ever, for readers that let nothing pile up.
func (o *sendQueue[T]) put(ctx context.Context, m T, patience time.Duration) error {
	if len(o.queue) == 0 {
		o.emptyAt = time.Now()
	}
	select {
	case o.queue <- m:
		return nil
	default:
	}
	var late <-chan time.Time
	if patience > 0 {
		t := time.NewTimer(min(patience, time.Until(o.emptyAt.Add(maxLag*patience))))
		defer t.Stop()
		late = t.C
	}
	select {
	case o.queue <- m:
		return nil
	case <-late:
		return errSlow
	case <-o.ended:
		return o.failure()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// failure returns why the sender ended early.
func (o *sendQueue[T]) failure() error {
	if o.err == nil {
		return errors.New("send: ended")
	}
	return o.err
}

// finish ends the queue after err, or nil, and returns the error for the stream. It sends what is queued first: after an error only if that is quick,
// and not to a reader that was too slow.
func (o *sendQueue[T]) finish(ctx context.Context, err error) error {
	if errors.Is(err, errSlow) {
		return err
	}
	if err != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, flushTimeout)
		defer cancel()
	}
	close(o.queue)
	chans.Wait(ctx, o.ended)
	if err != nil {
		return err
	}
	if chans.IsClosed(o.ended) {
		return o.err
	}
	return context.Cause(ctx)
}
