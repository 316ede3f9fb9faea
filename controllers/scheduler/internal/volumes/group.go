package volumes

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/ties"
)

// usersOf returns the tasks of services that use a volume or wait for it.
func (p *planner) usersOf(v *Volume) (all []*v1.Task) {
	for _, node := range []string{v.Status.Node, ""} {
		if p.users[node] == nil {
			p.users[node] = map[string][]*v1.Task{}
			for _, t := range control.Where[v1.Task](p.tx, v1.ByNode, node) {
				if t.Spec.Job != "" || !t.Metadata.Deleted.IsZero() {
					continue
				}
				for name := range t.Spec.Volumes() {
					p.users[node][name] = append(p.users[node][name], t)
				}
			}
		}
		all = append(all, p.users[node][v.Metadata.Name]...)
	}
	return all
}

// groupOf returns the volumes that have to be on one node with v, since tasks mount them together or have written
// them together, and those tasks. The volumes include v, and are sorted by name.
func (p *planner) groupOf(v *Volume) (group []*Volume, tasks []*v1.Task) {
	group = []*Volume{v}
	add := func(other *Volume) {
		if other != nil && other.Status.Node != "" && !slices.Contains(group, other) {
			group = append(group, other)
		}
	}
	for i := 0; i < len(group); i++ {
		for _, other := range ties.Belonging(group[i].Volume, p.lookUp) {
			add(p.volumes[other.Metadata.Name])
		}
		for _, t := range p.usersOf(group[i]) {
			tasks = append(tasks, t)
			for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
				add(p.volumes[name])
			}
		}
	}
	slices.SortFunc(group, func(a, b *Volume) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
	return group, tasks
}

// companions returns v and the volumes on its node that have to go with it.
func (p *planner) companions(v *Volume) []*Volume {
	group, _ := p.groupOf(v)
	return slices.DeleteFunc(group, func(other *Volume) bool { return other.Status.Node != v.Status.Node })
}

func (p *planner) lookUp(name string) (*v1.Volume, bool) {
	if v := p.volumes[name]; v != nil {
		return v.Volume, true
	}
	return nil, false
}

// setOf returns v and the volumes on its node that are written with it. They change their node in one commit.
func (p *planner) setOf(v *Volume) (set []*Volume) {
	for _, x := range ties.Together(v.Volume, p.lookUp) {
		set = append(set, p.volumes[x.Metadata.Name])
	}
	return set
}

// tornCopies returns why the standby of a volume has no copy of its set from one instant, or "".
func (p *planner) tornCopies(v *Volume) string { return ties.TornCopies(v.Volume, p.lookUp, p.nodes) }

// whyUnfit is like a Filter for all tasks of a volume's group.
func (p *planner) whyUnfit(v *Volume, n *v1.Node) (why string, lasting bool) {
	if n.Status.Version == "" {
		return "has not reported yet", true
	}
	_, tasks := p.groupOf(v)
	if len(tasks) == 0 {
		if service := p.leavesHostData(v, n); service != "" {
			return fmt.Sprintf("lacks the host path that service %s wrote on node %s", service, v.Status.Node), true
		}
		tasks = []*v1.Task{{}} // the node still has to be one that takes tasks
	}
	for _, t := range tasks { // a task cannot start without the one whose namespaces it shares
		if owner, ok := control.Get[v1.Task](p.tx, t.Spec.NetworkTask); ok {
			tasks = append(tasks, owner)
		}
	}
	for _, t := range tasks {
		if why := p.tiedElsewhere(t, n.Metadata.Name); why != "" {
			return why, true
		}
		if t.Spec.Node == n.Metadata.Name { // it would compete with itself for room
			continue
		}
		if why, lasting := p.filter(t, n.Metadata.Name); why != "" {
			return why, lasting
		}
	}
	return "", false
}

// leavesHostData returns a service that has written both a volume and a host path of its node, and none on another
// node, or "". It could not start there when it returns, as after it was deleted or scaled to zero.
func (p *planner) leavesHostData(v *Volume, to *v1.Node) string {
	own := p.nodeNamed(v.Status.Node)
	if own == nil {
		return ""
	}
	for _, w := range provenance.ParseWriters(provenance.Of(v.Volume).WrittenBy) {
		svc, exists := control.Get[v1.Service](p.tx, w.Service)
		isNeeded := func(data v1.HostData) bool {
			return data.Service == w.Service && (!exists || slices.Contains(svc.Spec.DataPaths(), data.Path))
		}
		if slices.ContainsFunc(own.Status.HostData, isNeeded) && !slices.ContainsFunc(to.Status.HostData, isNeeded) {
			return w.Service
		}
	}
	return ""
}

// tiedElsewhere returns why the successor of a task could not follow its volumes to a node, or "". The task's own
// required node does not tell: an update sets one for that task alone, and the first writer of a host path has
// none.
func (p *planner) tiedElsewhere(t *v1.Task, node string) string {
	if t.Spec.OnlyNode != "" && t.Spec.OnlyNode != node {
		return fmt.Sprintf("is not %s, to which the task belongs", v1.RequiredNode(t))
	}
	svc, ok := control.Get[v1.Service](p.tx, t.Spec.Service)
	if !ok || t.Spec.Slot < 1 || t.Spec.Slot > len(svc.Status.Nodes) {
		return ""
	}
	if home := svc.Status.Nodes[t.Spec.Slot-1]; home != "" && home != node {
		data := "host path"
		if ties.Of(svc, t).HostPaths != ties.Holds {
			data = "uploaded files"
		}
		return fmt.Sprintf("lacks the %s that service %s writes on node %s", data, t.Spec.Service, home)
	}
	return ""
}

// switchObstacle returns why the tasks of a volume would not serve after a switch to a node, or "".
func (p *planner) switchObstacle(v *Volume, node string) string {
	if p.nodeNamed(node) == nil {
		return "node " + node + " is gone"
	}
	if why, _ := p.whyUnfit(v, p.nodeNamed(node)); why != "" {
		return fmt.Sprintf("its tasks cannot run on node %s, which %s", node, why)
	}
	group, _ := p.groupOf(v)
	for _, other := range group {
		isThere := other.Status.Node == node || p.standbyOf(other) == node
		if other != v && !isThere {
			return fmt.Sprintf("its tasks also need volume %s, which has no standby on node %s",
				other.Metadata.Name, node)
		}
	}
	return ""
}
