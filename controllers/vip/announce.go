package vip

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// isAttached reports whether a task has an address from which it may send: its process runs, or is about to.
func isAttached(t *v1.Task) bool { return t.Status.Address != "" && !t.Status.Phase.Terminal() }

// attached returns the tasks of the service with an address on existing nodes. The address has to be in the subnet of the node: otherwise
// a node could claim the connections of other tasks.
func attached(tx *control.Tx, svc *v1.Service) (out []placed) {
	for _, t := range control.Where[v1.Task](tx, v1.ByService, svc.Metadata.Name) {
		if t.Metadata.Owner.UID != svc.Metadata.UID || !isAttached(t) {
			continue
		}
		if n, ok := control.Get[v1.Node](tx, t.Spec.Node); ok && contains(n.Status.Subnet, t.Status.Address) {
			out = append(out, placed{t, stateFor(tx, t, n)})
		}
	}
	return out
}

// stateFor returns the state of a node as it counts for a task. With automatic failover, a task on a node that is down
// either still runs, because the node reaches its standby, or is about to be replaced. So it stays the last resort.
func stateFor(tx *control.Tx, t *v1.Task, n *v1.Node) v1.NodeState {
	if n.Status.State != v1.NodeDown {
		return n.Status.State
	}
	for name := range t.Spec.Volumes() {
		if v, ok := control.Get[v1.Volume](tx, name); ok && v.Status.Standby.MaxLoss != 0 && t.Metadata.Deleted.IsZero() {
			return v1.NodeSuspect
		}
	}
	return v1.NodeDown
}

// announce tells tasks on named networks that are about to start when all nodes know their addresses. A node that does not answer is
// not waited for here: the task's own node limits the wait.
func (c Controller) announce(tx *control.Tx, vip *v1.VIP) {
	var nodes []string
	for _, t := range control.Where[v1.Task](tx, v1.ByService, vip.Metadata.Name) {
		s := &t.Status
		if s.PID != 0 || s.Announced == s.Address || !isAttached(t) || !t.Metadata.Deleted.IsZero() || !slices.Contains(vip.Spec.Others, s.Address) {
			continue
		}
		if nodes == nil {
			if nodes = audience(tx); len(nodes) < 2 {
				return
			}
		}
		if _, ok := control.Get[v1.Node](tx, t.Spec.Node); !ok || !c.Applied.Announced(t, vip.Spec.Turn, nodes, tx.Now()) {
			continue
		}
		if tx.Room() == 0 {
			tx.Requeue()
			return
		}
		control.Modify(tx, t, func(t *v1.Task) { t.Status.Announced = t.Status.Address })
	}
}

// audience returns the nodes that have to know an address.
func audience(tx *control.Tx) (names []string) {
	for _, n := range control.List[v1.Node](tx) {
		if n.Status.State == v1.NodeReady {
			names = append(names, n.Metadata.Name)
		}
	}
	return names
}

// Announced implements NodeProgress.
func (t *AppliedRevisions) Announced(of *v1.Task, turn int64, nodes []string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := task{name: of.Metadata.Name, uid: of.Metadata.UID, address: of.Status.Address}
	w, ok := t.waits[key]
	if !ok {
		w.asked = asked{turn, of.Spec.Service}
	}
	w.last = now
	t.record(key, w, now)
	return !slices.ContainsFunc(nodes, func(n string) bool { return t.applied[n] < w.turn })
}
