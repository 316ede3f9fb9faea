package volumes

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file ensures that only one task at a time writes to a single-writer remote volume: the task that holds this
// controller's finalizer. The next task gets the finalizer once the previous task has certainly stopped: either its node reports
// that, or the node is down and the lease has expired.

// Writers works on all tasks that have to be the only writer of a remote volume.
type Writers struct {
	// Expiring remembers since when the leases of tasks have been running out, because their nodes are down or their sidecars are
	// stopping.
	Expiring *ExpiringLeases
	// From is when the first task may get the finalizer: after a recovery there may be writers that the store does not know. Zero
	// means at once.
	From time.Time
}

// ExpiringLeases are by task. They are kept in memory by the leader's clock. A new leader starts over, so that a lease may expire too
// late, but never too early.
type ExpiringLeases map[string]expiringLease

// expiringLease belongs to a task whose lease is not renewed, or whose node is down or gone.
type expiringLease struct {
	uid   int64
	node  time.Time // since when the node is down
	since time.Time // when that was first noticed
}

// Contract implements control.Controller.
func (Writers) Contract() control.Contract {
	return control.Contract{
		Name: v1.WriterFinalizer, Runs: control.OnLeader,
		Reads: []control.Input{
			control.On(taskChanged),
			{Kind: "Node", Same: control.Same(sameState), Dependents: ifWritersOn},
		},
		Finalizer: []string{"Task"},
	}
}

func taskChanged(old, new *v1.Task) []string {
	for m := range cmp.Or(new, old).Spec.AllMounts() {
		if m.Exclusive() || unleased(m) {
			return control.One(old, new)
		}
	}
	return nil
}

// ifWritersOn triggers a run, which reads all tasks, only for a node with a task that it concerns.
func ifWritersOn(s *control.Snapshot, node meta.Key) (items []string) {
	s.Where(v1.TaskKind.Name, v1.ByNode, node.Name, func(o meta.Object) {
		items = append(items, taskChanged(nil, o.(*v1.Task))...)
	})
	return items
}

func sameState(a, b *v1.Node) bool { return a.Status.State == b.Status.State }

// Reconcile implements control.Controller.
func (c Writers) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	taken, still := map[string]bool{}, ExpiringLeases{}
	var waits []*v1.Task
	for _, t := range control.List[v1.Task](tx) {
		names := t.Spec.ExclusiveVolumes()
		for _, name := range unleasedVolumes(t) {
			taken[name] = true
		}
		switch {
		case len(names) == 0:
		case !v1.MayWrite(t):
			if canWrite(tx, t) {
				waits = append(waits, t)
			}
		case tx.Room() > 0 && c.finished(tx, t, still):
			tx.Reason(t, nil, "nothing of it writes volume %s any more", names[0])
			tx.Finalize(t, false)
		default:
			for _, name := range names {
				taken[name] = true
			}
		}
	}
	if c.Expiring != nil {
		*c.Expiring = still
	}
	if wait := c.From.Sub(tx.Now()); wait > 0 && len(waits) > 0 {
		tx.RequeueAfter(wait)
		return tx.Result(), nil
	}
	slices.SortStableFunc(waits, func(a, b *v1.Task) int { return cmp.Compare(a.Metadata.UID, b.Metadata.UID) })
	for _, t := range waits {
		names := t.Spec.ExclusiveVolumes()
		if slices.ContainsFunc(names, func(name string) bool { return taken[name] }) {
			continue
		}
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		for _, name := range names {
			taken[name] = true
		}
		tx.Finalize(t, true)
	}
	return tx.Result(), nil
}

// canWrite reports whether a task could start to write: its node is ready and has accepted it.
func canWrite(tx *control.Tx, t *v1.Task) bool {
	n, ok := control.Get[v1.Node](tx, t.Spec.Node)
	return ok && n.Status.State == v1.NodeReady && v1.HeldByNode(t) && t.Metadata.Deleted.IsZero() && !t.Status.Phase.Terminal()
}

// finished reports whether nothing of a task runs any more. Otherwise it requests a run for when that is certain.
func (c Writers) finished(tx *control.Tx, t *v1.Task, still ExpiringLeases) bool {
	n, there := control.Get[v1.Node](tx, t.Spec.Node)
	// A machine with the name of a removed node does not know what still runs on the old one. This may be so if the node is younger
	// than the task.
	certain := !there || n.Metadata.UID < t.Metadata.UID
	x := expiringLease{uid: t.Metadata.UID, since: tx.Now()}
	switch ended, deleted := t.Status.Phase.Terminal(), !t.Metadata.Deleted.IsZero(); {
	case certain && ended && !othersMayRun(t, (*v1.Mount).Exclusive):
		return true
	case certain && deleted && !v1.HeldByNode(t): // its node has released it, or never accepted it
		return true
	case ended || deleted && !v1.HeldByNode(t): // the lease of what is left is not renewed
	case !deleted || there && n.Status.State != v1.NodeDown:
		return false
	case there:
		x.node = n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
	}
	if c.Expiring != nil {
		if was, ok := (*c.Expiring)[t.Metadata.Name]; ok && was.uid == x.uid && was.node.Equal(x.node) && !tx.Now().Before(was.since) {
			x.since = was.since
		}
	}
	still[t.Metadata.Name] = x
	left := v1.LeaseWait(t.Spec.Lease()) - tx.Now().Sub(x.since)
	tx.RequeueAfter(left)
	return left <= 0
}

// othersMayRun reports whether other containers of an ended task may still have such a mount.
func othersMayRun(t *v1.Task, such func(*v1.Mount) bool) bool {
	has := func(c v1.Container) bool {
		return slices.ContainsFunc(c.Mounts, func(m v1.Mount) bool { return such(&m) })
	}
	return slices.ContainsFunc(t.Spec.Sidecars, has) || t.Status.Initialized < len(t.Spec.InitContainers) && slices.ContainsFunc(t.Spec.InitContainers, has)
}

// unleasedVolumes returns the remote volumes that a task may write without a lease, since they allowed many writers when it was
// created. Nothing stops it in time, so there can be no single writer while it exists.
func unleasedVolumes(t *v1.Task) (names []string) {
	if t.Status.Phase.Terminal() && !othersMayRun(t, unleased) {
		return nil
	}
	for m := range t.Spec.AllMounts() {
		if unleased(m) {
			names = append(names, m.Volume)
		}
	}
	return names
}

func unleased(m *v1.Mount) bool { return m.Share != nil && m.Share.Lease == 0 && !m.ReadOnly }
