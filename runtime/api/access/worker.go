package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/store"
)

// workerKinds are the kinds of which a worker sees anything.
var workerKinds = kinds.Cached(kinds.InMemory, kinds.OnDisk, kinds.Erased)

// workerView returns the store as a worker sees and writes it. It writes its own Node and tasks, as far as the contracts of its controllers
// allow. It sees these, how all services and other nodes are reached, and which images services need, since those are kept.
func (n *Nodes) workerView(node string) store.Store {
	f := n.workerFeed()
	return workerStore{node: node, feed: f, restricted: restricted{groupingStore{n.Store, &n.reports, node}, restriction{
		kinds: workerKinds, recent: f.get,
		filter: func(o meta.Object) meta.Object { return visibleTo(node, o) },
		checkWrite: func(old, new meta.Object, find func(meta.Key) (meta.Object, error)) error {
			return n.checkWorkerWrite(node, old, new, func(k meta.Key) (meta.Object, error) {
				if o := f.get(k); o != nil && belongsTo(node, o) { // or did a moment ago, which is enough for an event about it
					return o, nil
				}
				return find(k)
			})
		},
	}}}
}

// workerFeed returns the feed, which begins with the first call of a worker, and again after it has failed.
func (n *Nodes) workerFeed() *feed {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.feed == nil || chans.IsClosed(n.feed.done) {
		n.feed = startFeed(n.Store)
	}
	return n.feed
}

// workerStore is the store of a worker, whose lists and watches come from the feed.
type workerStore struct {
	restricted
	node string
	feed *feed
}

// List implements store.Store.
func (w workerStore) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	return w.feed.list(ctx, w.node)
}

// Watch implements store.Store, but leaves out commits that change nothing for the worker, and may merge others.
func (w workerStore) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out := make(chan store.Batch)
	send := func(b store.Batch) {
		chans.Send(ctx, out, b)
	}
	go func() {
		defer close(out)
		err := w.feed.watch(ctx, w.node, after, func(next batch) error {
			if len(next.steps) == 0 {
				return nil
			}
			b := store.Batch{Revision: next.revision, Changes: make([]store.Change, len(next.steps))}
			for i, s := range next.steps {
				b.Changes[i] = store.Change{Key: s.key, Object: s.to.seenBy(w.node)}
			}
			send(b)
			return ctx.Err()
		})
		if ctx.Err() == nil {
			send(store.Batch{Err: err})
		}
	}()
	return out
}

// Encode implements store.Encoder.
func (w workerStore) Encode(o meta.Object) ([]byte, error) { return w.feed.encode(o) }

// removedView returns the store as a removed node sees it: what it saw before disappears. It writes nothing.
func (n *Nodes) removedView() store.Store {
	return restricted{n.Store, restriction{
		kinds:  []string{v1.ClusterKind.Name},
		filter: func(o meta.Object) meta.Object { return o },
		checkWrite: func(_, _ meta.Object, _ func(meta.Key) (meta.Object, error)) error {
			return errors.New("the node was removed")
		},
	}}
}

func (n *Nodes) checkWorkerWrite(node string, old, new meta.Object, find func(meta.Key) (meta.Object, error)) error {
	if e, ok := new.(*v1.Event); ok {
		return n.checkEvent(node, e, find)
	}
	for _, o := range []meta.Object{old, new} {
		if o != nil && !belongsTo(node, o) {
			return fmt.Errorf("it does not belong to node %s", node)
		}
	}
	switch new := new.(type) {
	case *v1.Node:
		if old == nil {
			return errNodeLife
		}
		if err := checkNodeStatus(old.(*v1.Node), new); err != nil {
			return err
		}
	case *v1.Volume:
		if old != nil {
			keepCopySet(node, old.(*v1.Volume), new)
			new.Status.Replaced = old.(*v1.Volume).Status.Replaced // the leader's, which a node of the last release drops
			if err := checkMove(node, old.(*v1.Volume), new); err != nil {
				return err
			}
		}
	case *v1.CronJob:
		if err := checkReport(new); err != nil {
			return err
		}
	case nil:
		if old.Key().Kind == v1.NodeKind.Name {
			return errNodeLife
		}
	}
	return checkContracts(n.Contracts, old, new)
}

var errNodeLife = errors.New("a worker's node is created by joining and removed on a manager; to rejoin: run warren reset there, and join again")

// checkNodeStatus keeps a worker from claiming to be a manager: other nodes send through managers what they cannot send directly, and trust what
// managers say about where nodes are.
func checkNodeStatus(old, new *v1.Node) error {
	if new.Status.Role != old.Status.Role && new.Status.Role != v1.RoleWorker {
		return errors.New("a worker can become a manager only through warrenctl node promote")
	}
	if len(new.Status.Sees) > 0 && !slices.Equal(new.Status.Sees, old.Status.Sees) {
		return errors.New("only managers report where they see other nodes")
	}
	return nil
}

// keepCopySet puts back the set of another node's copy, which a node of the last release drops.
func keepCopySet(node string, old, new *v1.Volume) {
	was, is := &old.Status.Standby, &new.Status.Standby
	if isOfOther := was.Node != node && is.Copy.Turn != 0; isOfOther && is.Copy.Set == 0 {
		is.Copy.Set = was.Copy.Set
	}
}

// checkMove keeps a node from reporting on the data of a volume in place of the node that has it, or the one that gets it.
func checkMove(node string, old, new *v1.Volume) error {
	has := old.Status.Node == node
	// A report about an earlier turn has no effect, and the node may not have heard of the next one.
	m, turn, gets := &new.Status.Move, old.Status.Move.Turn, old.Status.Move.To == node
	for _, path := range meta.Diff(old, new) {
		may := has
		switch path {
		case "status.move.near":
			may = !has && (gets || m.Near < turn)
		case "status.move.arrived":
			may = !has && (gets || m.Arrived < turn)
		case "status.move.copied", "status.move.pass", "status.move.message", "status.move.cleared", "status.move.clearedBy":
			may = !has
		}
		if strings.HasPrefix(path, "status.standby.copy") || path == "status.standby.missingImages" {
			may = cmp.Or(old.Status.Standby.Node, old.Status.Node) == node
		}
		if !may {
			return fmt.Errorf("node %s may not report %s: the data is on node %s", node, path, old.Status.Node)
		}
	}
	if m.ClearedBy != old.Status.Move.ClearedBy && m.ClearedBy != node {
		return fmt.Errorf("node %s may not report for node %s", node, m.ClearedBy)
	}
	return nil
}

// MachineSource is the source of events about a machine: its images, its disk, its ports.
const MachineSource = "machine"

// checkEvent lets a worker report only on itself and its tasks.
func (n *Nodes) checkEvent(node string, e *v1.Event, find func(meta.Key) (meta.Object, error)) error {
	isSource := func(c control.Contract) bool { return c.Name == e.Spec.Source }
	if e.Spec.Node != node || e.Spec.Source != MachineSource && !slices.ContainsFunc(n.Contracts, isSource) {
		return fmt.Errorf("the event is not from a controller of node %s", node)
	}
	if e.Metadata.Name != v1.EventName(e.Spec.About, e.Spec.Reason) {
		return errors.New("the event has the wrong name")
	}
	about, err := find(e.Spec.About)
	if err != nil {
		return err
	}
	if !belongsTo(node, about) {
		return fmt.Errorf("it is about %s, which does not belong to node %s", e.Spec.About, node)
	}
	return nil
}

// belongsTo reports whether an object is a node's own.
func belongsTo(node string, o meta.Object) bool {
	_, isEvent := o.(*v1.Event)
	return !isEvent && slices.Contains(kinds.Readers(o), node)
}

// visibleTo returns what a worker sees of an object, nil for nothing.
func visibleTo(node string, o meta.Object) meta.Object {
	if slices.Contains(kinds.Readers(o), node) {
		return o
	}
	return kinds.Shared(o)
}
