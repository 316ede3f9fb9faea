package reconciler

import (
	"cmp"
	"slices"
	"strconv"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// oneWriter says why a task stops before its successor starts.
const oneWriter = "the service writes a volume or a host path"

// keepsApart reports whether a task has to stop before its successor starts, because one of them writes storage that outlives it.
func (w *observed) keepsApart(t *v1.Task) bool {
	return w.svc.Spec.KeepsApart(&t.Spec.TaskTemplate, &w.svc.Spec.TaskTemplate)
}

// updateOptions returns the options of the update. Tasks that must not overlap are replaced one by one even with BlueGreen, which would
// stop all of them at once.
func (w *observed) updateOptions() v1.Update {
	how := w.svc.Spec.EffectiveUpdate()
	if how.Strategy == v1.BlueGreen && slices.ContainsFunc(w.all, w.keepsApart) {
		how.Strategy = v1.Rolling
	}
	return how
}

// followsOnNode reports whether the successor of an outdated task pulls its image on the same node, and starts there when the task has
// stopped. Other successors that must not overlap wait for their turn at a volume, or are held back by the scheduler.
func (w *observed) followsOnNode(t *v1.Task) bool {
	if w.stopsFirst() {
		return true
	}
	n := w.named[t.Spec.Node]
	takesIt := n != nil && (!n.Spec.Unschedulable || t.Spec.OnlyNode != "") && w.canWait(t.Spec.Node)
	return takesIt && w.keepsApart(t) && !w.writesFirst(t)
}

// dataElsewhere reports whether a volume of a task is bound to another node than the given one.
func (w *observed) dataElsewhere(t *v1.Task, node string) bool {
	for name := range t.Spec.Volumes() {
		if v, ok := w.volume(name); ok && cmp.Or(v.Status.Node, v.Spec.Node, node) != node {
			return true
		}
	}
	return false
}

// anotherStarts reports whether the task of another slot is about to serve. Its predecessor may have stopped for it.
func (d *planner) anotherStarts() bool {
	for _, t := range d.tasks {
		begins := t.Status.StartedAt.IsZero() && t.Status.Reason != v1.ReasonPrepared || t.Status.Reason == v1.ReasonStarting
		placed := t.Spec.Node != "" && !d.lost(t) && !d.mustMove(t)
		if v1.WaitsForPredecessor(t) || placed && begins && !t.Status.Ready && !t.Status.Phase.Terminal() {
			return true
		}
	}
	return false
}

// staysOnNodes reports whether each slot keeps the node on which it has run. Earlier releases of warrenctl remove the annotation when
// they apply the same file, which must not release the slots.
func (w *observed) staysOnNodes() bool {
	mode := w.svc.Metadata.Annotations[v1.AnnotationCompose]
	standalone := mode == v1.ComposeStandalone || mode == "" && len(w.svc.Status.Nodes) > 0
	return standalone && w.svc.Spec.Mode == v1.Replicated && w.svc.Spec.WritesHostPath()
}

// rememberNodes records where the slots have written a host path. A task that has never started does not count, so that a node which
// does not allow the path is not chosen for good.
func (d *planner) rememberNodes() {
	if !d.staysOnNodes() {
		d.status.Nodes = nil
		return
	}
	nodes := slices.Clone(d.status.Nodes)
	if d.svc.Status.Count == 0 {
		nodes = d.earlierHomes()
	}
	for _, t := range d.all {
		n := t.Spec.Slot
		if n == 0 || t.Metadata.Owner.UID != d.svc.Metadata.UID || t.Status.StartedAt.IsZero() || !t.Spec.WritesHostPath() {
			continue
		}
		nodes = append(nodes, make([]string, max(0, n-len(nodes)))...)
		if nodes[n-1] == "" || t == d.tasks[slotOf(t)] {
			nodes[n-1] = t.Spec.Node
		}
	}
	d.status.Nodes = nodes
}

func homeName(service string, slot int) string { return service + "/" + strconv.Itoa(slot) }

// earlierHomes returns the nodes of the slots of an earlier service of this name, unless its constraints rule them out now.
func (d *planner) earlierHomes() (nodes []string) {
	for _, n := range d.nodes {
		for slot := 1; slot <= *d.svc.Spec.Replicas && d.unfit[n.Metadata.Name] == ""; slot++ {
			if slices.Contains(n.Status.Homes, homeName(d.svc.Metadata.Name, slot)) {
				nodes = append(nodes, make([]string, max(0, slot-len(nodes)))...)
				nodes[slot-1] = n.Metadata.Name
			}
		}
	}
	return nodes
}

// maxHomes limits the slots that a node remembers, since nothing tells that a service is gone for good.
const maxHomes = 200

// recordHomes notes the nodes of a service's slots where they outlive the service.
func recordHomes(tx *control.Tx, service string, homes []string) {
	for i, home := range homes {
		name := homeName(service, i+1)
		for _, n := range control.List[v1.Node](tx) {
			here := n.Metadata.Name == home
			if home == "" || here == slices.Contains(n.Status.Homes, name) || tx.Room() == 0 || here && len(n.Status.Homes) >= maxHomes {
				continue
			}
			control.Modify(tx, n, func(n *v1.Node) {
				if n.Status.Homes = slices.DeleteFunc(n.Status.Homes, func(x string) bool { return x == name }); here {
					n.Status.Homes = append(n.Status.Homes, name)
				}
			})
		}
	}
}

// home returns the node on which a slot stays, or "".
func (d *planner) home(s slot) string {
	if s.number == 0 || s.number > len(d.status.Nodes) {
		return ""
	}
	return d.status.Nodes[s.number-1]
}

// waitsAtHome reports whether a task stays on a node that is down, since it writes a host path there.
func (d *planner) waitsAtHome(s slot, t *v1.Task) bool {
	if d.home(s) != t.Spec.Node || d.named[t.Spec.Node] == nil {
		return false
	}
	d.explain(t, "node %s is down, and has the host path that the task writes; it resumes there when the node is back", t.Spec.Node)
	return true
}

// spare reports whether a task only waits for a volume with a single writer that another slot of its service writes. It does not hold
// up an update: its turn may depend on the replacement of that very task.
func (d *planner) spare(t *v1.Task) bool {
	inUse := len(t.Status.Pending) == 1 && t.Status.Pending[0].Cause == volumeCause
	if !t.Status.StartedAt.IsZero() || t.Status.Reason != v1.ReasonPrepared && !inUse {
		return false
	}
	for _, slots := range []map[slot]*v1.Task{d.tasks, d.leaving} {
		for s, other := range slots {
			if s == slotOf(t) || other.Status.StartedAt.IsZero() || other.Status.Phase.Terminal() {
				continue
			}
			if slices.ContainsFunc(d.exclusive, func(name string) bool { return writes(t, name) && writes(other, name) }) {
				return true
			}
		}
	}
	return false
}

// volumeCause is the scheduler's cause for a task that cannot have one of its volumes.
const volumeCause = "volume"

func writes(t *v1.Task, volume string) bool {
	w, _ := t.Spec.MountsVolume(volume)
	return w
}
