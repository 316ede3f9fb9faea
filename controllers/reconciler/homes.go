package reconciler

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// The home of a slot is the node on which it has written a host path. The service remembers it, in case the node is
// removed. The node remembers the path, in case the service is deleted or renamed.

// staysOnNodes reports whether each slot keeps the node on which it has run. Earlier releases of warrenctl remove the
// annotation when they apply the same file, which must not release the slots.
func (w *observed) staysOnNodes() bool {
	spec := &w.svc.Spec
	switch mode := w.svc.Metadata.Annotations[v1.AnnotationCompose]; {
	case spec.Mode != v1.Replicated, mode == v1.ComposeSwarm, !writesOwnPath(&spec.TaskTemplate):
		return false
	case mode == v1.ComposeStandalone:
		return true
	}
	return len(spec.DataPaths()) > 0 && (len(w.svc.Status.Nodes) > 0 || w.tracksHostData())
}

func (w *observed) tracksHostData() bool {
	return v1.ManagerLacking(w.nodes, v1.FeatureHostData) == nil
}

// writesOwnPath reports whether a task writes a host path that differs from node to node.
func writesOwnPath(t *v1.TaskTemplate) bool {
	for m := range t.AllMounts() {
		if m.HostPath != "" && !m.ReadOnly && !m.SameOnAllNodes {
			return true
		}
	}
	return false
}

// hasWritten reports whether a task may have written a host path. One that has never started does not count, so that a
// node which does not allow the path is not chosen for good.
func (w *observed) hasWritten(t *v1.Task) bool {
	isOwn := t.Spec.Slot > 0 && t.Metadata.Owner.UID == w.svc.Metadata.UID
	return isOwn && !t.Status.StartedAt.IsZero() && (t.Spec.WritesHostPath() || t.Status.ChangedFiles)
}

// rememberNodes records the homes of the slots in the status.
func (d *planner) rememberNodes() {
	if !d.staysOnNodes() {
		d.status.Nodes = d.homesOfChangedFiles()
		return
	}
	homes := slices.Clone(d.status.Nodes)
	set := func(number int, node string) {
		homes = append(homes, make([]string, max(0, number-len(homes)))...)
		homes[number-1] = node
	}
	for _, t := range d.all {
		if d.hasWritten(t) && (homeIn(homes, t.Spec.Slot) == "" || t == d.tasks[slotOf(t)]) {
			set(t.Spec.Slot, t.Spec.Node)
		}
	}
	for number := 1; number <= *d.svc.Spec.Replicas; number++ {
		t := d.tasks[slot{number: number}]
		if homeIn(homes, number) != "" || t != nil && t.Spec.WritesHostPath() {
			continue
		}
		switch nodes := d.earlierHomes(number); {
		case len(nodes) == 1:
			set(number, nodes[0])
		case len(nodes) > 1 && d.status.Count == 0:
			d.setMissing("earlier services have left data at its host path on the nodes %s; "+
				"choose one with a constraint, like node.name == %s", strings.Join(nodes, ", "), nodes[0])
		}
	}
	d.status.Nodes = homes
}

func homeIn(homes []string, slot int) string {
	if slot == 0 || slot > len(homes) {
		return ""
	}
	return homes[slot-1]
}

// home returns the node on which a slot stays, or "".
func (d *planner) home(s slot) string { return homeIn(d.status.Nodes, s.number) }

func homeName(service string, slot int) string { return service + "/" + strconv.Itoa(slot) }

// earlierHomes returns the nodes with the most data that earlier services have left for a slot, as far as constraints
// allow them.
func (w *observed) earlierHomes(slot int) (nodes []string) {
	most := 1
	for _, n := range w.nodes {
		if w.unfit[n.Metadata.Name] != "" {
			continue
		}
		if slices.Contains(n.Status.Homes, homeName(w.svc.Metadata.Name, slot)) {
			return []string{n.Metadata.Name}
		}
		paths := w.dataOn(n, slot)
		if len(paths) > most {
			nodes, most = nil, len(paths)
		}
		if len(paths) == most {
			nodes = append(nodes, n.Metadata.Name)
		}
	}
	return nodes
}

// dataOn returns the host paths of a slot that a node has a record of.
func (w *observed) dataOn(n *v1.Node, slot int) (paths []string) {
	for _, data := range n.Status.HostData {
		if w.belongsTo(data, slot) && !slices.Contains(paths, data.Path) {
			paths = append(paths, data.Path)
		}
	}
	return paths
}

// belongsTo reports whether a slot has written some data, or inherits it from a service that no longer does. Services
// that run side by side are not drawn to one node: they may only share a directory for logs.
func (w *observed) belongsTo(data v1.HostData, slot int) bool {
	switch {
	case data.Slot != slot:
		return false
	case data.Service == w.svc.Metadata.Name:
		return true
	}
	return slices.Contains(w.svc.Spec.DataPaths(), data.Path) && w.isAbandoned(data)
}

func (w *observed) isAbandoned(data v1.HostData) bool {
	writer, exists := w.service(data.Service)
	if !exists || writer.Spec.Replicas != nil && *writer.Spec.Replicas == 0 {
		return true
	}
	return !slices.Contains(writer.Spec.DataPaths(), data.Path)
}

// holdsUpDependency reports whether the successor of a task waits for a service that in turn waits for a host path of
// the task.
func (w *observed) holdsUpDependency(t, next *v1.Task) bool {
	n := w.named[t.Spec.Node]
	if n == nil || next.Status.Reason != v1.ReasonDependency {
		return false
	}
	kept := next.Spec.DataPaths()
	givenUp := slices.DeleteFunc(t.Spec.DataPaths(), func(path string) bool { return slices.Contains(kept, path) })
	for _, on := range v1.OnServices(w.svc.Spec.DependsOn) {
		isNewToIt := func(path string) bool {
			written := v1.HostData{Path: path, Service: on.Service, Slot: t.Spec.Slot}
			return slices.Contains(givenUp, path) && !slices.Contains(n.Status.HostData, written)
		}
		if heir, ok := w.service(on.Service); ok && slices.ContainsFunc(heir.Spec.DataPaths(), isNewToIt) {
			return true
		}
	}
	return false
}

// tieToHome lets a new task run only where its slot has data. A volume goes first, since only a user moves that. The
// task then waits on the volume's node until the user has brought the rest.
func (d *planner) tieToHome(t *v1.Task, s slot) {
	t.Spec.HostData = d.expectedData(t, s)
	switch home := d.home(s); {
	case home == "", len(t.Spec.HostData) > 0 && d.dataElsewhere(t, home):
	case d.keepsApart(t), t.Spec.HasWritableSources() && d.svc.Spec.EffectiveUpdate().Order != v1.StartFirst:
		t.Metadata.Annotate(v1.AnnotationFollowsOn, home)
	default:
		t.Metadata.Annotate(v1.AnnotationHome, home)
	}
}

// expectedData returns the host paths at which the next task of a slot has to find data.
func (d *planner) expectedData(next *v1.Task, s slot) []string {
	home := d.home(s)
	if home == "" || !d.tracksHostData() {
		return nil
	}
	if to := d.named[cmp.Or(d.nodeOfVolumes(next), home)]; to != nil && v1.Lacks(to, v1.FeatureHostData) {
		return nil
	}
	n := d.named[home]
	paths := d.svc.Spec.DataPaths()
	if n == nil {
		return paths
	}
	written := d.dataOn(n, s.number)
	for _, t := range d.all {
		if slotOf(t) == s && d.hasWritten(t) {
			written = append(written, t.Spec.DataPaths()...)
		}
	}
	if len(written) == 0 && !slices.Contains(n.Status.Homes, homeName(d.svc.Metadata.Name, s.number)) {
		return paths // another node has taken the name
	}
	return slices.DeleteFunc(paths, func(path string) bool { return !slices.Contains(written, path) })
}

// nodeOfVolumes returns the node to which its volumes tie a task, or "".
func (w *observed) nodeOfVolumes(t *v1.Task) (node string) {
	for _, name := range slices.Sorted(maps.Keys(t.Spec.Volumes())) {
		if v, ok := w.volume(name); ok {
			node = cmp.Or(node, v.Status.Node, v.Spec.Node)
		}
	}
	return node
}

// maxHomes limits the slots and the paths that a node remembers, since nothing tells that a service is gone for good.
const maxHomes = 200

// recordHomes notes on the nodes what the slots have written. It returns false if the commit has no room for that.
func (w *observed) recordHomes(tx *control.Tx, homes []string) bool {
	writers := map[int]*v1.Task{} // the newest of each slot
	for _, t := range w.all {
		last := writers[t.Spec.Slot]
		if w.hasWritten(t) && t.Metadata.Deleted.IsZero() && (last == nil || countOf(t) > countOf(last)) {
			writers[t.Spec.Slot] = t
		}
	}
	if len(writers) == 0 {
		return true
	}
	atHome := map[string][]*v1.Task{} // by node
	nodeOf := map[string]string{}     // by homeName
	for _, slot := range slices.Sorted(maps.Keys(writers)) {
		t := writers[slot]
		nodeOf[homeName(t.Spec.Service, slot)] = t.Spec.Node
		if homeIn(homes, slot) == t.Spec.Node {
			atHome[t.Spec.Node] = append(atHome[t.Spec.Node], t)
		}
	}
	tracksPaths := w.tracksHostData()
	for _, n := range w.nodes {
		hasLeft := func(name string) bool { return nodeOf[name] != "" && nodeOf[name] != n.Metadata.Name }
		names := slices.DeleteFunc(slices.Clone(n.Status.Homes), hasLeft)
		data := slices.DeleteFunc(slices.Clone(n.Status.HostData), func(x v1.HostData) bool {
			return x.Service == w.svc.Metadata.Name && hasLeft(homeName(x.Service, x.Slot))
		})
		for _, t := range atHome[n.Metadata.Name] {
			if name := homeName(t.Spec.Service, t.Spec.Slot); !slices.Contains(names, name) && len(names) < maxHomes {
				names = append(names, name)
			}
			if tracksPaths {
				data = w.withDataOf(t, data)
			}
		}
		names = withoutInherited(names, n.Status.HostData, data)
		if slices.Equal(names, n.Status.Homes) && slices.Equal(data, n.Status.HostData) {
			continue
		}
		if tx.Room() == 0 {
			return false
		}
		control.Modify(tx, n, func(n *v1.Node) { n.Status.Homes, n.Status.HostData = names, data })
	}
	return true
}

// withoutInherited removes the slots that have lost their last record. If such a name is used again, it has to follow
// the data, which may have moved on.
func withoutInherited(names []string, before, after []v1.HostData) []string {
	if slices.Equal(before, after) {
		return names
	}
	lost := map[string]bool{}
	for _, x := range before {
		lost[homeName(x.Service, x.Slot)] = true
	}
	for _, x := range after {
		delete(lost, homeName(x.Service, x.Slot))
	}
	return slices.DeleteFunc(names, func(name string) bool { return lost[name] })
}

// withDataOf adds the paths of a task to the records of its node, in place of those that it has inherited.
func (w *observed) withDataOf(t *v1.Task, all []v1.HostData) []v1.HostData {
	for _, path := range t.Spec.DataPaths() {
		own := v1.HostData{Path: path, Service: t.Spec.Service, Slot: t.Spec.Slot}
		if slices.Contains(all, own) || w.isAbandoned(own) {
			continue
		}
		all = slices.DeleteFunc(all, func(x v1.HostData) bool { return x.Path == path && w.belongsTo(x, own.Slot) })
		if len(all) >= maxHomes {
			oldest := slices.IndexFunc(all, w.isAbandoned)
			if oldest < 0 {
				break
			}
			all = slices.Delete(all, oldest, oldest+1)
		}
		all = append(all, own)
	}
	return all
}

// waitsAtHome reports whether a task stays on a node that is down, since it writes a host path there.
func (d *planner) waitsAtHome(s slot, t *v1.Task) bool {
	if d.home(s) != t.Spec.Node || d.named[t.Spec.Node] == nil {
		return false
	}
	data := "host path"
	if !t.Spec.WritesHostPath() {
		data = "files"
	}
	d.explain(t, "node %s is down, and has the %s that the task writes; it resumes there when the node is back",
		t.Spec.Node, data)
	return true
}
