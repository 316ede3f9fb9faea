package sim

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/store"
)

// UnplugManagers pulls the cable of the managers for a time. The nodes take different times to reconnect.
func (w *Cluster) UnplugManagers(d time.Duration) {
	const reconnectTime = 10 * time.Second
	w.unplugged++
	w.timers.set(w.now.Add(d), func() { w.unplugged-- })
	for i := range w.nodes {
		w.Cut(i, d+w.upTo(reconnectTime))
	}
}

// StopAgent is like RestartAgent, but warren announces its stop if it reaches a manager.
func (w *Cluster) StopAgent(node int, down time.Duration) {
	n := w.nodes[node]
	connected := !n.cut && !n.off
	n.stop(down, false)
	if stored := w.check.nodes[n.name]; connected && stored != nil {
		stopped := stored.Clone().(*v1.Node)
		stopped.Status.Stopped = true
		w.check.writer = &n.process
		if _, err := w.store.Commit(context.Background(), store.UpdateOp(stopped)); err != nil {
			w.fail("%s announces its stop: %v", n.name, err)
		}
		delete(w.check.authors, stopped.Key())
		w.publish()
	}
}

// sickDisk is a fault of a node's disk.
type sickDisk struct {
	reason        v1.DiskFaultReason
	noticed, ends time.Time
}

// diskNoticeTime is how long a node may take to notice a fault of its disk.
const diskNoticeTime = 15 * time.Second

// FailDisk makes the disk of a node fail for a time. Running processes continue, and no other one starts.
func (w *Cluster) FailDisk(node int, reason v1.DiskFaultReason, d time.Duration) {
	n := w.nodes[node]
	if w.now.Before(n.disk.ends) {
		return
	}
	n.disk = sickDisk{reason: reason, noticed: w.now.Add(w.upTo(diskNoticeTime)), ends: w.now.Add(d)}
	for _, at := range []time.Time{n.disk.noticed, n.disk.ends} {
		w.timers.set(at, func() {
			n.engine.Enqueue(agentnode.Name, "")
			n.changed()
		})
	}
}

// diskFault returns what the node has noticed.
func (n *node) diskFault() v1.DiskFault {
	if now := n.w.now; now.Before(n.disk.noticed) || !now.Before(n.disk.ends) {
		return v1.DiskFault{}
	}
	return v1.DiskFault{Reason: n.disk.reason, Message: "as it was told to"}
}

func (n *node) refusesWrites() bool {
	return n.disk.reason != v1.DiskStalled && n.w.now.Before(n.disk.ends)
}

// stalledFor returns how long a write that begins now has to wait.
func (n *node) stalledFor() time.Duration {
	if n.disk.reason != v1.DiskStalled {
		return 0
	}
	return max(n.disk.ends.Sub(n.w.now), 0)
}
