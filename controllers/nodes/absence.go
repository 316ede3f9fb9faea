package nodes

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// shortAbsence is how long a silent node keeps its tasks if there is a reason to believe that they still run.
const shortAbsence = time.Minute

// upgradeAbsence is how long a node may be silent while it changes its program. By then its guard has replaced a new
// one that does not work.
const upgradeAbsence = 3 * time.Minute

// isolation is implemented by a Liveness that can tell when the leader itself may be cut off.
type isolation interface {
	isIsolated(now time.Time, limit time.Duration) bool
}

// allowAbsence keeps a silent node from going Down while replacing its tasks would probably not help.
func (c Controller) allowAbsence(n *v1.Node, is verdict, last, now time.Time, times v1.ClusterSpec) verdict {
	isSilent := is.state == v1.NodeSuspect || is.state == v1.NodeDown
	wasUp := n.Status.State == v1.NodeReady || n.Status.State == v1.NodeSuspect
	grace := min(shortAbsence, times.EffectiveBootGrace())
	if !isSilent || !wasUp {
		return is
	}
	leader, ok := c.Liveness.(isolation)
	isolated := ok && leader.isIsolated(now, grace) // asked before it matters, since the link may be back by then
	if left := times.EffectiveBootGrace() - now.Sub(last); v1.IsRebooting(n) && left > 0 {
		return suspect(v1.ReasonBooting, left,
			fmt.Sprintf("it reboots in its window, and has %s before its tasks are replaced (bootGrace)", times.EffectiveBootGrace()))
	}
	if is.state != v1.NodeDown {
		return is
	}
	left := grace - now.Sub(last)
	// A node that starts again may clear the field before its first heartbeat has reached the leader.
	stopped := n.Status.Stopped || n.Status.Conditions.Find(v1.ConditionReady).Reason == v1.ReasonStopped
	switch {
	case v1.HasUpgradeTurn(n) && now.Sub(last) < upgradeAbsence:
		return suspect(v1.ReasonStopped, upgradeAbsence-now.Sub(last),
			fmt.Sprintf("warren restarts there for an upgrade; its tasks are replaced if it stays away for %s", upgradeAbsence))
	case stopped && left > 0:
		return suspect(v1.ReasonStopped, left,
			fmt.Sprintf("warren was stopped there; its tasks keep running, and are replaced if it stays away for %s", grace))
	case isolated:
		return suspect(v1.ReasonIsolated, time.Duration(times.Heartbeat),
			"no heartbeat from any other node; the manager may be cut off itself, so no task is replaced yet")
	}
	return is
}

func suspect(reason string, until time.Duration, message string) verdict {
	ready := meta.Condition{Type: v1.ConditionReady, Status: meta.Unknown, Reason: reason, Message: message}
	return verdict{state: v1.NodeSuspect, until: until, ready: ready}
}

// hasGrace reports whether a condition Ready says why its node gets more time than others.
func hasGrace(ready meta.Condition) bool {
	return ready.Reason == v1.ReasonBooting || ready.Reason == v1.ReasonIsolated || ready.Reason == v1.ReasonStopped
}

// isIsolated reports whether the leader hears nobody and has a reason to blame itself, or has done so a moment ago.
// Nodes that fall silent together are such a reason for a limited time: they may share a fuse. So is the loss of one
// link of several: it may be a cable to a dead node, or one that the nodes do not use.
func (b *Heartbeats) isIsolated(now time.Time, limit time.Duration) bool {
	offline := b.Offline != nil && b.Offline()
	linkLost := b.LinkLost != nil && b.LinkLost()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Self == "" {
		return false
	}
	last, together := b.lastOthers()
	mayBeCutOff := together > 1 || linkLost
	switch silent := now.Sub(last); {
	case silent < b.silence:
	case offline:
		b.isolated = true
		b.isolatedUntil = now.Add(b.reconnectTime())
	case mayBeCutOff && silent < limit && last.Add(limit).After(b.isolatedUntil):
		b.isolated = true
		b.isolatedUntil = last.Add(limit)
	}
	return now.Before(b.isolatedUntil)
}

// lastOthers returns when another node was last heard, and how many were heard until about then.
func (b *Heartbeats) lastOthers() (last time.Time, together int) {
	for node, at := range b.heard {
		if node != b.Self && at.After(last) {
			last = at
		}
	}
	for node, at := range b.heard {
		if node != b.Self && last.Sub(at) < b.silence {
			together++
		}
	}
	return last, together
}

// endIsolation gives all nodes time to reconnect when the first one has.
func (b *Heartbeats) endIsolation(node string, now time.Time) {
	if !b.isolated || node == b.Self {
		return
	}
	b.isolated = false
	if now.Before(b.isolatedUntil) {
		b.isolatedUntil = now.Add(b.reconnectTime())
	}
}

// reconnectTime is how long nodes may take to notice that the leader is back.
func (b *Heartbeats) reconnectTime() time.Duration { return 4 * b.silence }
