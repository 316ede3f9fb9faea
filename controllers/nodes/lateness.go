package nodes

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// A leader that looks at a silent node more than tolerableDelay too late is short of processor time. The node's
// heartbeat may be waiting for the same processor, so it gets catchUpTime to come through.
const (
	tolerableDelay = 100 * time.Millisecond
	catchUpTime    = 2 * time.Second
)

// lateness is implemented by a Liveness that remembers when a silence was first noticed.
type lateness interface {
	noticed(node string, last, now time.Time) time.Time
}

// hesitation returns how long a ready node that seems silent stays ready, since the fault may be the leader's.
func (c Controller) hesitation(n *v1.Node, is verdict, last, now time.Time, times v1.ClusterSpec) time.Duration {
	memory, ok := c.Liveness.(lateness)
	turns := n.Status.State == v1.NodeReady && is.state == v1.NodeSuspect // a longer pause is for checkPause
	if !ok || !turns {
		return 0
	}
	at := memory.noticed(n.Metadata.Name, last, now)
	if at.Sub(last) <= time.Duration(times.SuspectAfter)+tolerableDelay {
		return 0
	}
	return min(catchUpTime, time.Duration(times.Heartbeat)) - now.Sub(at).Abs()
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
