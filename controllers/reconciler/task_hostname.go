package reconciler

import (
	"cmp"
	"encoding/json"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/policy"
	"warren.io/warren/runtime/control"
)

// A program may keep its data under its host name, as RabbitMQ does. So a replica that is named after its node keeps
// the name under which it has written its volumes. They carry the record, which thus outlasts the service.

// annotationNamedAfter on a Volume has the nodeNames for each homeName that has written it, as JSON.
const annotationNamedAfter = "warren.io/named-after"

// nodeNames are the names of a node that a host name can contain.
type nodeNames struct {
	Name     string `json:"name"`
	Hostname string `json:"hostname"`
}

func namesOfNode(n *v1.Node) nodeNames {
	return nodeNames{Name: n.Metadata.Name, Hostname: cmp.Or(n.Status.Hostname, n.Metadata.Name)}
}

// expand replaces the templates for these names in a host name, and leaves all others to the node.
func (n nodeNames) expand(hostname string) string {
	return v1.ExpandTemplates(hostname, func(field string) string {
		switch field {
		case "Node.Hostname":
			return n.Hostname
		case "Node.Name", "Node.ID":
			return n.Name
		}
		return "{{." + field + "}}"
	})
}

func namedAfter(v *v1.Volume) map[string]nodeNames {
	var all map[string]nodeNames
	if json.Unmarshal([]byte(v.Metadata.Annotations[annotationNamedAfter]), &all) != nil || all == nil {
		return map[string]nodeNames{}
	}
	return all
}

// namers returns the newest task of each slot that takes its host name from its own node, and has to pass it on.
func (o *observed) namers() map[int]*v1.Task {
	var all map[int]*v1.Task
	for _, t := range o.all {
		if t.Spec.Hostname == "" || o.named[t.Spec.Node] == nil || policy.TiesOf(o.svc, t).Hostname == policy.Untied {
			continue
		}
		if all == nil {
			all = map[int]*v1.Task{}
		}
		if last := all[t.Spec.Slot]; last == nil || t.Metadata.UID > last.Metadata.UID {
			all[t.Spec.Slot] = t
		}
	}
	return all
}

// writtenVolumes returns the existing volumes that a task writes, on nodes and on servers.
func (o *observed) writtenVolumes(t *v1.Task) (all []*v1.Volume) {
	for m := range t.Spec.AllMounts() {
		if m.Volume == "" || m.ReadOnly {
			continue
		}
		if v, ok := o.volume(m.Volume); ok && !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}

// firstNodeOf returns the node after which the replica of a new task is named, if it has had one.
func (o *observed) firstNodeOf(t *v1.Task) (names nodeNames, known bool) {
	for _, v := range o.writtenVolumes(t) {
		if names, known = namedAfter(v)[homeName(t.Spec.Service, t.Spec.Slot)]; known {
			break
		}
	}
	// The record lags behind a first task, and behind one that a leader of an earlier release has created.
	if last := o.namers()[t.Spec.Slot]; last != nil && last.Spec.Node != names.Name {
		return namesOfNode(o.named[last.Spec.Node]), true
	}
	return names, known
}

// keepNodeName gives a new task the host name that its replica had on its first node.
func (o *observed) keepNodeName(t *v1.Task) {
	if policy.TiesOf(o.svc, t).Hostname == policy.Untied {
		return
	}
	names, known := o.firstNodeOf(t)
	if !known {
		return
	}
	t.Spec.Hostname = names.expand(t.Spec.Hostname)
	if e := t.Spec.Earlier; e != nil && e.Template != nil {
		e.Template.Hostname = names.expand(e.Template.Hostname)
	}
}

// recordNodeNames notes on volumes after which node their writers are named. It reports whether the commit had room.
func (o *observed) recordNodeNames(tx *control.Tx) bool {
	namers := o.namers()
	for _, t := range o.all {
		if namers[t.Spec.Slot] != t {
			continue
		}
		replica, names := homeName(t.Spec.Service, t.Spec.Slot), namesOfNode(o.named[t.Spec.Node])
		for _, v := range o.writtenVolumes(t) {
			if namedAfter(v)[replica].Name == names.Name {
				continue
			}
			if tx.Room() == 0 {
				return false
			}
			control.Modify(tx, v, func(v *v1.Volume) {
				all := namedAfter(v)
				all[replica] = names
				text, _ := json.Marshal(all) // strings can always be encoded
				v.Metadata.Annotate(annotationNamedAfter, string(text))
			})
		}
	}
	return true
}
