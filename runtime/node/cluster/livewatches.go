package cluster

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// LiveWatches ends the watches of the API on a manager that has lost its majority: their silence would say that nothing
// changes. The node's own controllers watch another store, and go on with what they know.
type LiveWatches struct {
	store.Store
	// AwaitCutOff returns the reason once there has been no majority for a time, or else the error of its context.
	AwaitCutOff func(context.Context, time.Duration) error
}

// watchGrace lets a watch outlast an election that takes several rounds. A watch that begins without a majority lasts
// as long, because clients open the next one without a pause.
const watchGrace = 3 * time.Second

// Watch implements store.Store.
func (s LiveWatches) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	live, end := context.WithCancelCause(ctx)
	go func() { end(s.AwaitCutOff(live, watchGrace)) }()
	in, out := s.Store.Watch(live, after), make(chan store.Batch)
	go func() {
		defer close(out)
		defer end(nil)
		for b := range in {
			if !chans.Send(live, out, b) {
				break
			}
			if b.Err != nil {
				return
			}
		}
		if ctx.Err() == nil && live.Err() != nil {
			chans.Send(ctx, out, store.Batch{Err: fmt.Errorf("watch: %w", context.Cause(live))})
		}
	}()
	return out
}

// ListRaw implements store.RawLister.
func (s LiveWatches) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Store, kinds...)
}

// Preview implements store.Previewer.
func (s LiveWatches) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	return store.Preview(ctx, s.Store, o)
}

// AwaitCutOff is the function for LiveWatches. A worker's watches stay open, since they report its own tasks.
func (l *Link) AwaitCutOff(ctx context.Context, lasting time.Duration) error {
	if s := l.Member.Etcd.Load(); s != nil {
		return s.Leadership.AwaitCutOff(ctx, lasting)
	}
	<-ctx.Done()
	return ctx.Err()
}
