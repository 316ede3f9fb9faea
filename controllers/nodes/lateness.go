package nodes

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// A leader that looks at a silent node more than tolerableDelay too late is short of processor time. The node's
// heartbeat may be waiting for the same processor, so it gets catchUpTime to come through.
const (
	tolerableDelay = 100 * time.Millisecond
	catchUpTime    = 2 * time.Second
)

// A cluster is busy while more than one task changes in each busyPace, on average over at least loadSample. The node,
// the manager that relays its heartbeat and the link between them are then loaded, even if the leader is on time.
const (
	busyPace   = 50 * time.Millisecond
	loadSample = time.Second
)

// lateness is implemented by a Liveness that remembers the signs of an overload.
type lateness interface {
	noticed(node string, last, now time.Time) time.Time
	lastBusy(tx *control.Tx) time.Time
}

// hesitation returns how long a ready node that seems silent stays ready, since its heartbeat may only be delayed. It
// never puts off the time at which the node is Down.
func (c Controller) hesitation(tx *control.Tx, n *v1.Node, is verdict, last time.Time, times v1.ClusterSpec) time.Duration {
	memory, ok := c.Liveness.(lateness)
	if !ok {
		return 0
	}
	busyAt := memory.lastBusy(tx)
	turns := n.Status.State == v1.NodeReady && is.state == v1.NodeSuspect // a longer pause is for checkPause
	if !turns {
		return 0
	}
	at := memory.noticed(n.Metadata.Name, last, tx.Now())
	var grace time.Duration
	switch {
	case !busyAt.Before(last):
		grace = time.Duration(times.Heartbeat)
	case at.Sub(last) > time.Duration(times.SuspectAfter)+tolerableDelay:
		grace = min(catchUpTime, time.Duration(times.Heartbeat))
	}
	return min(grace-tx.Now().Sub(at).Abs(), is.until)
}

// silence is the time without heartbeats that began at last.
type silence struct{ last, noticed time.Time }

// noticed returns when it was first called for the silence that began at last.
func (b *Heartbeats) noticed(node string, last, now time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s, ok := b.silences[node]; ok && s.last.Equal(last) {
		return s.noticed
	}
	b.silences[node] = silence{last, now}
	return now
}

// load samples how many tasks change.
type load struct {
	cursor  control.Cursor
	sampled time.Time // when the cursor was taken
	busy    time.Time // the end of the last sample in which the cluster was busy
}

// lastBusy takes a sample if one is due, and returns when the cluster was last busy.
func (b *Heartbeats) lastBusy(tx *control.Tx) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	l, now := &b.load, tx.Now()
	elapsed := now.Sub(l.sampled).Abs()
	if elapsed < loadSample {
		return l.busy
	}
	changed, known := control.ChangedSince[v1.Task](tx, l.cursor)
	hasLostCount := !known && l.cursor != control.Cursor{} // the engine keeps only some thousand changes
	if hasLostCount || time.Duration(len(changed))*busyPace > elapsed {
		l.busy = now
	}
	l.cursor, l.sampled = tx.Cursor(), now
	return l.busy
}
