package sim

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/tasks"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy"
)

// task checks a changed task; nil means that it was removed.
func (c *checker) task(name string, t *v1.Task) {
	old := c.tasks[name]
	if old != nil {
		c.leave(old)
	}
	c.part(old, t)
	c.serves(old, t)
	if t == nil {
		c.removed(old)
		delete(c.tasks, name)
		return
	}
	c.tasks[name] = t
	c.enter(t)
	if old == nil || old.Metadata.UID != t.Metadata.UID {
		c.created(t)
	} else {
		c.updated(old, t)
	}
}

func (c *checker) created(t *v1.Task) {
	n := t.Metadata.Name
	if by, used := c.names[n]; used && by != t.Metadata.UID && c.sameOwner(t) {
		c.w.fail("%s: its name was used before", t.Key())
	}
	c.names[n] = t.Metadata.UID
	delete(c.movedFrom, n)
	if live(t) {
		c.checkSlot(t)
	}
	s := c.services[t.Spec.Service]
	if s == nil || s.Metadata.UID != t.Metadata.Owner.UID {
		return
	}
	if i := s.Status.Image; i.Template == t.Spec.TemplateHash && i.Digest != "" && t.Spec.ImageDigest != i.Digest {
		c.w.fail("%s: its image is not pinned to what is known", t.Key())
	}
}

// sameOwner reports whether the name was used by the same service. A service that was deleted and created again counts from 1.
func (c *checker) sameOwner(t *v1.Task) bool {
	s := c.services[t.Spec.Service]
	return s != nil && c.names[t.Metadata.Name] > s.Metadata.UID
}

func (c *checker) updated(old, t *v1.Task) {
	if !c.w.SkipChecks {
		c.mayChange(old, t, t.Spec.Node)
	}
	if old.Spec.Node != "" && old.Spec.Node != t.Spec.Node {
		c.w.fail("%s: was moved from %s to %q", t.Key(), old.Spec.Node, t.Spec.Node)
	}
	c.requested(old, t)
	goesBack := rank[t.Status.Phase] < rank[old.Status.Phase] || old.Status.Phase.Terminal() && old.Status.Phase != t.Status.Phase
	if isResumed := old.Status.Restarts+1 < old.Spec.RunRequest.Attempt; goesBack && !isResumed {
		c.w.fail("%s: phase went from %s to %s", t.Key(), old.Status.Phase, t.Status.Phase)
	}
	if !old.Status.Phase.Terminal() && t.Status.Phase.Terminal() && !v1.AwaitsAttempt(t) {
		who := fake.Incarnation(t.Metadata.Name, t.Metadata.UID)
		c.ended[who] = c.w.byName[t.Spec.Node].machine.Starts[who]
	}
	if old.Spec.Node == "" && t.Spec.Node != "" {
		c.bound(t)
	}
	if old.Status.DisplacedBy == "" && t.Status.DisplacedBy != "" {
		c.displaced(t)
	}
	c.reported(old, t)
	if len(t.Metadata.Finalizers) == 0 && len(old.Metadata.Finalizers) > 0 && !slices.Equal(old.Metadata.Finalizers, []string{v1.JobFinalizer}) {
		c.w.fail("%s: lost its finalizer and is still there", t.Key())
	}
}

// reported compares the report of an agent with the machine at that time.
func (c *checker) reported(old, t *v1.Task) {
	if was := old.Status.ImageDigest; was != "" && was != t.Status.ImageDigest {
		c.w.fail("%s: runs another image than before", t.Key())
	}
	if c.writer == nil || c.writer.name != t.Spec.Node || !t.Status.Ready || !live(t) && !slices.Contains(t.Metadata.Finalizers, tasks.Name) {
		return // agents do not report on tasks that they have released
	}
	s, _ := c.writer.w.byName[t.Spec.Node].machine.Container(t.Metadata.Name)
	if s.Phase != host.Running || s.UID != v1.ContainerUID(t) || s.Reason != "" && s.Reason != host.ReasonUnchecked {
		c.w.fail("%s: is called ready and is %q %s", t.Key(), s.Phase, s.Reason)
	}
}

var rank = map[v1.TaskPhase]int{v1.TaskPreparing: 1, v1.TaskStarting: 2, v1.TaskRunning: 3, v1.TaskComplete: 4, v1.TaskFailed: 4, v1.TaskRejected: 4}

// removed checks that a task is only removed from the store when nothing of it is left on its machine.
func (c *checker) removed(t *v1.Task) {
	if t == nil || !slices.Contains(t.Metadata.Finalizers, tasks.Name) {
		return
	}
	if c.nodes[t.Spec.Node] == nil || !c.known(c.turned[t.Spec.Node]) {
		return // a removed node stops its tasks when it hears of that
	}
	if s, there := c.w.byName[t.Spec.Node].machine.Container(t.Metadata.Name); there && s.UID == v1.ContainerUID(t) {
		c.w.fail("%s is gone from the store and still %s on %s", t.Key(), s.Phase, t.Spec.Node)
	}
}

func (c *checker) bound(t *v1.Task) {
	n := c.nodes[t.Spec.Node]
	// The leader cannot consider what it does not know yet.
	known := n != nil && c.known(c.turned[t.Spec.Node])
	if n == nil || known && n.Status.State != v1.NodeReady {
		c.w.fail("%s: bound to %s, which is not ready", t.Key(), t.Spec.Node)
		return
	}
	if n.Spec.Unschedulable && t.Spec.OnlyNode == "" && !policy.ReturnsTo(t, n) && c.known(c.nodeWanted[t.Spec.Node]) {
		c.w.fail("%s: bound to %s, which is cordoned", t.Key(), t.Spec.Node)
	}
	if only := t.Spec.OnlyNode; only != "" && only != t.Spec.Node {
		c.w.fail("%s: bound to %s and belongs to %s", t.Key(), t.Spec.Node, only)
	}
	u := c.used[t.Spec.Node]
	if !exceeds(u, n.Status.Capacity, t.Spec.Resources.Reservations) {
		return
	}
	for _, old := range c.tasks { // they stop before this one starts
		if old.Spec.Node == t.Spec.Node && old.Metadata.UID < t.Metadata.UID && v1.SameSlot(old, t) && !old.Status.Phase.Terminal() {
			u = u.Minus(old.Spec.Resources.Reservations)
		}
	}
	if exceeds(u, n.Status.Capacity, t.Spec.Resources.Reservations) {
		c.w.fail("%s: %s has %v and is asked for %v", t.Key(), t.Spec.Node, n.Status.Capacity, u)
	}
}

// exceeds reports whether more is reserved than there is of a resource that a task needs.
func exceeds(used, have, want v1.ResourceList) bool {
	return want.CPU > 0 && used.CPU > have.CPU || want.Memory > 0 && used.Memory > have.Memory || want.Pids > 0 && used.Pids > have.Pids
}

func live(t *v1.Task) bool { return t.Metadata.Deleted.IsZero() }

func slotKey(t *v1.Task) string {
	return fmt.Sprintf("%s@%d/%d/%s", t.Spec.Service, t.Metadata.Owner.UID, t.Spec.Slot, t.Spec.OnlyNode)
}

func (c *checker) enter(t *v1.Task) {
	if k := slotKey(t); live(t) {
		if c.slots[k] == nil {
			c.slots[k] = map[string]bool{}
		}
		c.slots[k][t.Metadata.Name] = true
	}
	c.reserve(t, v1.ResourceList.Plus)
}

func (c *checker) leave(t *v1.Task) {
	if k := slotKey(t); live(t) {
		delete(c.slots[k], t.Metadata.Name)
	}
	c.reserve(t, v1.ResourceList.Minus)
}

// checkSlot checks that a slot has a single task. A second one is only allowed if the first has to move, or during an update.
func (c *checker) checkSlot(t *v1.Task) {
	k := slotKey(t)
	for _, name := range meta.SortedKeys(c.slots[k]) {
		followsGuest := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode] != "" // to the data of one in its namespaces
		if len(c.slots[k]) == 2 && (followsGuest || c.isInTrouble(c.tasks[name].Spec.Node)) {
			continue
		}
		if other := c.tasks[name]; name != t.Metadata.Name && (len(c.slots[k]) > 2 || !c.drained(other.Spec.Node) && !c.surpassed(other, t) && !c.misplaced(other) && !c.isMoving(other, t)) {
			c.w.fail("slot %s is held by %s and %s", k, name, t.Metadata.Name)
		}
	}
}

// surpassed reports whether a task may run beside its successor, because the template, the image, a share or a dependency has
// changed. The status that records the latter is written later in the same commit.
func (c *checker) surpassed(t, next *v1.Task) bool {
	s := c.services[t.Spec.Service]
	older := t.Spec.TemplateHash != next.Spec.TemplateHash || t.Status.ImageDigest != next.Spec.ImageDigest
	older = older || !slices.Equal(sharesOf(t), sharesOf(next))
	endsTrial := t.Spec.Earlier != nil && next.Spec.Earlier == nil // the undo has left its template as it is
	return s != nil && (older || endsTrial || slices.ContainsFunc(s.Spec.DependsOn, func(d v1.Dependency) bool { return d.Restart }))
}

// sharesOf returns the places of a task's remote volumes.
func sharesOf(t *v1.Task) (places []string) {
	for m := range t.Spec.AllMounts() {
		if m.Share != nil {
			places = append(places, m.Share.Source+" "+m.Share.Path)
		}
	}
	return places
}

// isInTrouble reports whether a node is down or has a disk fault, as far as the leader knows.
func (c *checker) isInTrouble(node string) bool {
	n := c.nodes[node]
	if n == nil {
		return node != ""
	}
	return n.Status.State == v1.NodeDown || n.Status.DiskFault.Reason != "" || !c.known(c.turned[node]) || !c.known(c.nodeWanted[node])
}

// drained reports whether a node is drained as far as the leader knows.
func (c *checker) drained(node string) bool {
	n := c.nodes[node]
	return n != nil && n.Spec.Drain != "" || !c.known(c.nodeWanted[node])
}

// reserve adds the reservations of a task to those of its node, or subtracts them.
func (c *checker) reserve(t *v1.Task, op func(used, r v1.ResourceList) v1.ResourceList) {
	if t.Spec.Node != "" && !t.Status.Phase.Terminal() {
		c.used[t.Spec.Node] = op(c.used[t.Spec.Node], t.Spec.Resources.Reservations)
	}
}

// rights are the fields that the leader and an agent may change, independent of their contracts. Users may change the others.
var rights = map[string][]string{
	"leader": {"Service.status", "Service.metadata.annotations", "Task.spec.node", "Task.status.pending", "Task.status.released", "Task.metadata.deleted",
		"Task.status.announced", "Task.status.displacedBy", "Task.spec.stop", "Task.spec.runRequest", "Task.spec.dependsOn", "Task.metadata.labels", "Task.metadata.annotations",
		"Node.status.state", "Node.status.subnet", "Node.status.conditions", "Node.status.homes", "Node.status.hostData",
		"Task.status.stopRequest", "Service.metadata.annotations", "Node.status.upgradeOrder", "Node.status.imageOrders",
		"Node.status.rebootOrder", "Task.spec.internal", "Task.spec.egress", "Task.spec.sources", "Task.spec.earlier.sources"},
	"agent": {"Task.status", "Task.metadata.finalizers", "Node.status"},
}

// mayChange checks who changed an object. Agents only write objects of their own node.
func (c *checker) mayChange(old, new meta.Object, node string) {
	w := c.writer
	if w == nil {
		return
	}
	role := "leader"
	if w.visible != nil {
		role = "agent"
	}
	if role == "agent" && w.name != node {
		c.w.fail("%s: changed by the agent of %s", new.Key(), w.name)
	}
	for _, p := range meta.Diff(old, new) {
		path := new.Key().Kind + "." + p
		if t, ok := old.(*v1.Task); ok && role == "leader" && p == "metadata.finalizers" && (t.Spec.Lease() > 0 || t.Spec.Job != "") {
			continue
		}
		if t, ok := old.(*v1.Task); ok && role == "leader" && p == "metadata.finalizers" && t.Spec.Node == "" {
			continue // the scheduler adds that of the agent with the node
		}
		isConfinement := old.Meta().Annotations[v1.AnnotationLimited] == "" && new.Meta().Annotations[v1.AnnotationLimited] != ""
		if role == "leader" && isConfinement && strings.HasPrefix(path, "Service.spec.") {
			continue
		}
		if p != "metadata.revision" && p != "metadata.generation" && !has(rights[role], path) || role == "agent" && has(rights["leader"], path) {
			c.w.fail("%s: %s was changed by %s", new.Key(), p, w.name)
		}
	}
}

func has(rights []string, path string) bool {
	return slices.ContainsFunc(rights, func(r string) bool { return path == r || strings.HasPrefix(path, r+".") })
}

// mayRemove checks that only users delete an object.
func (c *checker) mayRemove(k meta.Key) {
	if c.writer != nil {
		c.w.fail("%s: removed by %s", k, c.writer.name)
	}
}
