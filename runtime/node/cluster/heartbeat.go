package cluster

import (
	"context"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Heartbeat is how often this node sends heartbeats, and the VIP revision in them.
type Heartbeat struct {
	interval  atomic.Int64 // as the cluster wants it, 0 for the default
	intervals chan time.Duration
	applied   int64 // of the agent's engine only
	revisions chan int64
}

// NewHeartbeat returns a heartbeat with the default interval.
func NewHeartbeat() *Heartbeat {
	return &Heartbeat{intervals: make(chan time.Duration, 1), revisions: make(chan int64, 1)}
}

// SetInterval is called by the agent's engine whenever its Node changes. The wait for the next heartbeat starts again only if the interval is new.
func (h *Heartbeat) SetInterval(d time.Duration) {
	if h.interval.Swap(int64(d)) != int64(d) {
		sendLatest(h.intervals, d)
	}
}

// SetApplied is called by the agent's engine. A new revision is sent at once.
func (h *Heartbeat) SetApplied(revision int64) {
	if h.applied != revision {
		h.applied = revision
		sendLatest(h.revisions, revision)
	}
}

// Interval returns the interval that the cluster wants, or 0 for the default.
func (h *Heartbeat) Interval() time.Duration { return time.Duration(h.interval.Load()) }

// Run calls beat in each interval until ctx ends.
func (h *Heartbeat) Run(ctx context.Context, beat func(applied int64)) {
	tick := time.NewTicker(v1.DefaultHeartbeat)
	defer tick.Stop()
	for applied := int64(0); ; {
		beat(applied)
		select {
		case <-tick.C:
		case d := <-h.intervals:
			tick.Reset(d)
		case applied = <-h.revisions:
		case <-ctx.Done():
			return
		}
	}
}

// sendLatest sends a value to a channel of one, in place of one that was not received yet.
func sendLatest[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}
