package freezer

import (
	"context"
	"time"
)

type maxWaitKey struct{}

type maxWait struct {
	limit time.Duration
	cause error
}

// WithMaxWait makes WhileFrozen give up with cause if the processes are not all frozen after limit.
// One that is in a system call, like a long fsync, finishes it first, while the others already stand still.
func WithMaxWait(ctx context.Context, limit time.Duration, cause error) context.Context {
	return context.WithValue(ctx, maxWaitKey{}, maxWait{limit, cause})
}

func freezeAll(ctx context.Context, all []control) error {
	if wait, ok := ctx.Value(maxWaitKey{}).(maxWait); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, wait.limit, wait.cause)
		defer cancel()
	}
	for _, l := range all {
		if err := l.freeze(ctx); err != nil {
			return err
		}
	}
	return nil
}
