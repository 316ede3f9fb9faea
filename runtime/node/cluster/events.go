package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// maxEvents is how many events of the host may wait for the store. The log has all of them.
const maxEvents = 256 // one for each task of a full node

// eventRetry is the wait before an event is offered again to managers that have no majority.
const eventRetry = 2 * time.Second

// Events writes events that no controller can know of.
type Events struct {
	log   logr.Logger
	link  *Link
	queue chan datedEvent
}

// datedEvent is an event with the time at which it happened.
type datedEvent struct {
	host.Event
	at time.Time
}

// NewEvents returns the events of a node. Only Enqueue may be called before the link has a store.
func NewEvents(link *Link, log logr.Logger) *Events {
	return &Events{log: log, link: link, queue: make(chan datedEvent, maxEvents)}
}

// New returns an event of this node.
func (r *Events) New(find func(meta.Key) (meta.Object, bool), source string, e control.Event, now time.Time) meta.Object {
	o := events.Record(find, source, e, now).(*v1.Event)
	o.Spec.Node = r.link.Name
	return o
}

// As returns a function that records events of one source.
func (r *Events) As(source string) func(context.Context, control.Event) {
	return func(ctx context.Context, e control.Event) { r.record(ctx, r.link.Store, source, e) }
}

func (r *Events) record(ctx context.Context, s store.Store, source string, e control.Event) {
	r.logDropped(ctx, e.Reason, r.commit(ctx, s, source, e, time.Now()))
}

func (r *Events) commit(ctx context.Context, s store.Store, source string, e control.Event, at time.Time) error {
	find := func(k meta.Key) (meta.Object, bool) {
		o, err := s.Get(ctx, k)
		return o, err == nil
	}
	o := r.New(find, source, e, at.UTC())
	_, err := s.Commit(ctx, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	return err
}

func (r *Events) logDropped(ctx context.Context, reason string, err error) {
	if err != nil && ctx.Err() == nil {
		r.log.Error(err, "an event was dropped", "reason", reason)
	}
}

// RecordHost records what the host says about this node, or one of its tasks or volumes.
func (r *Events) RecordHost(ctx context.Context, e host.Event) { r.hostEvent(ctx, r.link.Store, e) }

// Deliver is like RecordHost, for a process that is about to end: a worker's cache keeps events only in memory.
func (r *Events) Deliver(ctx context.Context, e host.Event) { r.hostEvent(ctx, r.link.uncached(), e) }

func (r *Events) hostEvent(ctx context.Context, s store.Store, e host.Event) {
	r.record(ctx, s, access.MachineSource, r.fromHost(e))
}

func (r *Events) fromHost(e host.Event) control.Event {
	about := r.link.NodeKey()
	if e.Task != "" {
		about = meta.Key{Kind: v1.TaskKind.Name, Name: e.Task}
	} else if e.Volume != "" {
		about = meta.Key{Kind: v1.VolumeKind.Name, Name: e.Volume}
	}
	return control.Event{About: about, Warning: e.Warning, Reason: e.Reason, Message: e.Message}
}

// Enqueue has Run record an event. It does not wait.
func (r *Events) Enqueue(e host.Event) {
	select {
	case r.queue <- datedEvent{e, time.Now()}:
	default:
	}
}

// Run records events from the queue until ctx ends.
func (r *Events) Run(ctx context.Context) {
	for {
		select {
		case e := <-r.queue:
			r.recordQueued(ctx, e)
		case <-ctx.Done():
			return
		}
	}
}

// recordQueued waits for a majority of the managers. Some events, such as the end of a lease, only happen without one.
func (r *Events) recordQueued(ctx context.Context, e datedEvent) {
	for {
		err := r.commit(ctx, r.link.Store, access.MachineSource, r.fromHost(e.Event), e.at)
		if !errors.Is(err, store.ErrUnavailable) || !delay.Sleep(ctx, eventRetry) {
			r.logDropped(ctx, e.Reason, err)
			return
		}
	}
}
