package membership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/store"
)

// Heartbeats reach the leader, also those of nodes that send them to another manager.
type Heartbeats struct {
	// IsLeader reports whether this node leads.
	IsLeader func() bool
	// OnHeartbeat is told, while this node leads, of heartbeats and of the VIP revision that each node has applied.
	OnHeartbeat func(node string, applied int64)
	// Interval returns the time between two heartbeats of a node, 0 for the default.
	Interval func() time.Duration

	conns   *Connections
	stalled func() bool // the disk of this manager does not respond
	mu      sync.Mutex
	pending map[string]int64     // the VIP revision that each node has applied, if the leader has not heard of it yet
	applied map[string]int64     // the same of all nodes, as of their last heartbeat
	heard   map[string]time.Time // when the last heartbeat of each node arrived
	ready   chan struct{}        // there are some pending
	urgent  chan struct{}        // with a new revision, for which the leader may wait
}

func newHeartbeats(c *Connections) *Heartbeats {
	stalled := func() bool {
		m := c.Etcd.Load()
		return m != nil && m.CheckStalled() != nil
	}
	return &Heartbeats{conns: c, stalled: stalled, pending: map[string]int64{}, applied: map[string]int64{},
		heard: map[string]time.Time{}, ready: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
}

// A heartbeat waits for others during a part of the interval between two of them, and a call to the leader ends soon, since newer ones follow. With
// an interval of three seconds it waits for half a second: the leader of a hundred nodes gets four calls a second, not twenty.
const (
	relayPart    = 6
	relayTimeout = time.Second
)

// All nodes report a new revision at about the same time. A pause after each call to the leader lets them share the
// next one. With an interval of three seconds it takes 150 ms at most.
const (
	relayPausePerNode = 5 * time.Millisecond
	relayPausePart    = 20
)

// RecordHeartbeat implements server.Membership. What a node has applied reaches the leader at once, that it lives a moment later.
func (h *Heartbeats) RecordHeartbeat(node string, applied int64) {
	if h.IsLeader() {
		h.OnHeartbeat(node, applied)
		return
	}
	// This node no longer follows the store, so it must not look ready. Workers can turn to another manager.
	// A card that is merely busy is no reason to replace its tasks.
	if node == h.conns.Name && h.stalled() && stall.IsStalled() {
		return
	}
	h.mu.Lock()
	changed := h.applied[node] != applied
	h.pending[node], h.applied[node], h.heard[node] = applied, applied, time.Now()
	h.mu.Unlock()
	if changed {
		chans.Notify(h.urgent)
	}
	chans.Notify(h.ready)
}

// RecordRelayed implements server.Membership.
func (h *Heartbeats) RecordRelayed(applied map[string]int64) error {
	if !h.IsLeader() {
		return store.Unavailablef("%s is not the leader", h.conns.Name)
	}
	for node, revision := range applied {
		h.OnHeartbeat(node, revision)
	}
	return nil
}

// Relay passes heartbeats on to the leader until ctx ends.
func (h *Heartbeats) Relay(ctx context.Context) {
	defer h.conns.close()
	h.relay(ctx, h.send)
}

func (h *Heartbeats) relay(ctx context.Context, send func(context.Context, map[string]int64, time.Duration) error) {
	timeout := relayTimeout
	for chans.Wait(ctx, h.ready) {
		interval := min(cmp.Or(h.Interval(), v1.DefaultHeartbeat), v1.DefaultHeartbeat)
		select {
		case <-time.After(interval / relayPart):
		case <-h.urgent:
		case <-ctx.Done():
		}
		h.mu.Lock()
		applied, nodes := maps.Clone(h.pending), len(h.applied)
		clear(h.pending)
		h.mu.Unlock()
		began := time.Now()
		err := send(ctx, applied, timeout)
		timeout = relayTimeout
		if err == nil || ctx.Err() != nil {
			delay.Sleep(ctx, min(time.Duration(nodes)*relayPausePerNode, interval/relayPausePart))
			continue
		}
		h.conns.Log.V(1).Info("cannot forward heartbeats to the leader", "cause", err.Error())
		if time.Since(began) >= relayTimeout { // the leader may only be busy
			timeout = 2 * relayTimeout
			chans.Notify(h.urgent) // these heartbeats have waited long enough
		}
		h.requeue(applied, time.Now().Add(-interval))
	}
}

// requeue takes back heartbeats that have not reached the leader. A single lost one makes its node Suspect, since the
// next is due just as the grace period ends. One from before since is dropped: its node has sent another, or is dead.
func (h *Heartbeats) requeue(failed map[string]int64, since time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for node := range failed {
		if h.heard[node].After(since) {
			h.pending[node] = h.applied[node]
			chans.Notify(h.ready)
		}
	}
}

func (h *Heartbeats) send(ctx context.Context, applied map[string]int64, timeout time.Duration) error {
	if h.IsLeader() { // by now
		return h.RecordRelayed(applied)
	}
	err := errors.New("there is no leader")
	for _, m := range h.conns.OtherMembers() {
		if m.Leader || h.stalled() { // a stalled member does not learn who leads now
			if err = h.sendTo(ctx, addressOf(m), applied, timeout); err == nil {
				break
			}
		}
	}
	return err
}

func (h *Heartbeats) sendTo(ctx context.Context, address string, applied map[string]int64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	manager, err := h.conns.Dial(address)
	if err != nil {
		return err
	}
	return manager.Membership.RelayHeartbeats(ctx, applied)
}
