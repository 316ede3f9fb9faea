package node

import (
	"context"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/access"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// maxEvents is how many events of the host may wait for the store. The log has all of them.
const maxEvents = 64

// eventRecorder writes events that no controller can know of.
type eventRecorder struct {
	log   logr.Logger
	queue chan host.Event
	// Both are set before anything is recorded.
	node  string
	store store.Store
}

// newEvent returns an event of this node.
func (r *eventRecorder) newEvent(find func(meta.Key) (meta.Object, bool), source string, e control.Event, now time.Time) meta.Object {
	o := events.Record(find, source, e, now).(*v1.Event)
	o.Spec.Node = r.node
	return o
}

// as returns a function that records events of one source.
func (r *eventRecorder) as(source string) func(context.Context, control.Event) {
	return func(ctx context.Context, e control.Event) { r.record(ctx, source, e) }
}

func (r *eventRecorder) record(ctx context.Context, source string, e control.Event) {
	find := func(k meta.Key) (meta.Object, bool) {
		o, err := r.store.Get(ctx, k)
		return o, err == nil
	}
	o := r.newEvent(find, source, e, time.Now().UTC())
	_, err := r.store.Commit(ctx, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	if err != nil && ctx.Err() == nil {
		r.log.Error(err, "an event was dropped", "reason", e.Reason)
	}
}

// recordHost records what the host says about this node or one of its tasks.
func (r *eventRecorder) recordHost(ctx context.Context, e host.Event) {
	about := meta.Key{Kind: v1.NodeKind.Name, Name: r.node}
	if e.Task != "" {
		about = meta.Key{Kind: v1.TaskKind.Name, Name: e.Task}
	}
	r.record(ctx, access.MachineSource, control.Event{About: about, Warning: e.Warning, Reason: e.Reason, Message: e.Message})
}

// enqueue has run record an event. It does not wait.
func (r *eventRecorder) enqueue(e host.Event) {
	select {
	case r.queue <- e:
	default:
	}
}

// run records events from the queue until ctx ends.
func (r *eventRecorder) run(ctx context.Context) {
	for {
		select {
		case e := <-r.queue:
			r.recordHost(ctx, e)
		case <-ctx.Done():
			return
		}
	}
}
