package reconciler

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/policy/ties"
)

// A program may keep its data under its host name, as RabbitMQ does. So a replica that is named after its node keeps
// the name under which it has written its volumes. They carry the record, provenance.NamedAfter, which has the nodeNames
// for each homeName, and stays with the data. A task that has got its name from there has its own entry under that name.

// nodeNames are the names of a node that a host name can contain.
type nodeNames struct {
	Name     string `json:"name"`
	Hostname string `json:"hostname"`
	// Task is the whole host name of a replica in the host's network that is named after its first task.
	Task string `json:"task,omitempty"`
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

func parseNames(record string) map[string]nodeNames {
	var all map[string]nodeNames
	if json.Unmarshal([]byte(record), &all) != nil || all == nil {
		return map[string]nodeNames{}
	}
	return all
}

func formatNames(all map[string]nodeNames) string {
	text, _ := json.Marshal(all) // strings can always be encoded
	return string(text)
}

// namers returns the newest task of each slot that takes its host name from its own node, and has to pass it on.
func (o *observed) namers() map[int]*v1.Task {
	var all map[int]*v1.Task
	for _, t := range o.all {
		isOver := t.Status.Phase.Terminal() && !t.Metadata.Deleted.IsZero() // a restore may have brought another name since
		if t.Spec.Hostname == "" || isOver || o.named[t.Spec.Node] == nil || ties.Of(o.svc, t).Hostname == ties.None {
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

// writtenVolumes returns the volumes that a task writes, on nodes and on servers. One that does not exist has no UID.
func (o *observed) writtenVolumes(t *v1.Task) (all []*v1.Volume) {
	for m := range t.Spec.AllMounts() {
		isListed := slices.ContainsFunc(all, func(v *v1.Volume) bool { return v.Metadata.Name == m.Volume })
		if m.Volume == "" || m.ReadOnly || isListed {
			continue
		}
		v, ok := o.volume(m.Volume)
		if !ok {
			v = meta.New[v1.Volume](m.Volume)
		}
		all = append(all, v)
	}
	return all
}

func (o *observed) isGone(service string) bool {
	svc, exists := o.service(service)
	return !exists || !svc.Metadata.Deleted.IsZero()
}

// predecessors returns the entries of the replicas whose place a task has taken, as after a rename.
func (o *observed) predecessors(t *v1.Task, v *v1.Volume, all map[string]nodeNames) []string {
	return slices.DeleteFunc(meta.SortedKeys(all), func(replica string) bool {
		name, _, _ := strings.Cut(replica, "/")
		writesBeside := !o.isGone(name) && v.Spec.Access != v1.SingleWriter
		return replica != homeName(name, t.Spec.Slot) || name == t.Spec.Service || writesBeside
	})
}

// recordedNames returns the names under which the data of a new task was written, and whether that data is just
// taking the place of other data.
func (o *observed) recordedNames(t *v1.Task) (names nodeNames, isArriving bool) {
	hasPredecessor := false // whose names count only if no volume has the replica's own
	for _, v := range o.writtenVolumes(t) {
		arriving := provenance.Arriving(v).NamedAfter
		record := cmp.Or(arriving, provenance.Of(v).NamedAfter)
		if record == "" && !v.Status.Made {
			record = provenance.OfKept(v, control.List[v1.Node](o.tx)).NamedAfter
		}
		all := parseNames(record)
		if own, ok := all[homeName(t.Spec.Service, t.Spec.Slot)]; ok {
			return own, arriving != ""
		}
		if earlier := o.predecessors(t, v, all); len(earlier) > 0 && !hasPredecessor {
			names, isArriving, hasPredecessor = all[earlier[0]], arriving != "", true
		}
	}
	return names, isArriving
}

// keepHostname gives a new task the host name under which its replica has written its data.
func (o *observed) keepHostname(t *v1.Task) {
	if ties.Of(o.svc, t).Hostname == ties.None {
		o.inheritHostname(t)
		return
	}
	names, isArriving := o.recordedNames(t)
	// The record lags behind a first task.
	if last := o.namers()[t.Spec.Slot]; last != nil && last.Spec.Node != names.Name && !isArriving {
		names = namesOfNode(o.named[last.Spec.Node])
	}
	switch {
	case t.Spec.Hostname == "":
		t.Spec.Hostname = names.Task
		o.inheritHostname(t)
	case names.Name != "":
		t.Spec.Hostname = names.expand(t.Spec.Hostname)
		t.Metadata.Annotate(provenance.NamedAfter, formatNames(map[string]nodeNames{homeName(t.Spec.Service, t.Spec.Slot): names}))
	}
	if e := t.Spec.Earlier; e != nil && e.Template != nil && names.Name != "" {
		e.Template.Hostname = names.expand(e.Template.Hostname)
	}
}

// isMisnamed reports whether a task that has not started has another host name than a new one would get, as
// after a restore that has failed. A new task can only confirm its own name, so its successor stays.
func (want *target) isMisnamed(t *v1.Task) bool {
	hasBegun := !t.Status.StartedAt.IsZero() || t.Status.Initialized > 0 || t.Status.Ready || t.Status.Phase.Terminal()
	if hasBegun || t.Spec.Slot == 0 || len(want.writtenVolumes(t)) == 0 || want.outdated(t) {
		return false
	}
	next := &v1.Task{Spec: t.Spec}
	next.Spec.Hostname, next.Spec.Node, next.Spec.Earlier = want.svc.Spec.Hostname, "", nil
	if ties.Of(want.svc, next).Hostname == ties.None {
		return false
	}
	want.keepHostname(next)
	has := cmp.Or(t.Spec.Hostname, t.Metadata.Name)
	if n := want.named[t.Spec.Node]; n != nil {
		has = namesOfNode(n).expand(has)
	}
	return next.Spec.Hostname != t.Spec.Hostname && next.Spec.Hostname != has
}

// namesFor returns the entry that a volume should have for the replica of a task, given the one that it has.
func (o *observed) namesFor(t *v1.Task, isNamer bool, has nodeNames) nodeNames {
	names := has
	if isNamer && has.Name != t.Spec.Node {
		names = namesOfNode(o.named[t.Spec.Node])
	} else if has.Name == "" {
		names = parseNames(t.Metadata.Annotations[provenance.NamedAfter])[homeName(t.Spec.Service, t.Spec.Slot)]
	}
	names.Task = has.Task
	if has.Task != "" || t.Spec.Slot == 0 || t.Metadata.Owner.UID != o.svc.Metadata.UID {
		return names
	}
	if first := o.keptHostnames()[hostnameKey(t)]; first != "" {
		names.Task = cmp.Or(t.Spec.Hostname, first) // restored data may have brought another name
	}
	return names
}

// recordNodeNames notes on volumes after what their writers are named. It reports whether the commit had room.
func (o *observed) recordNodeNames(tx *control.Tx) bool {
	namers := o.namers()
	for _, t := range o.all {
		namer := namers[t.Spec.Slot]
		hasKeptName := t.Spec.HostNetwork || t.Metadata.Annotations[provenance.NamedAfter] != ""
		if namer != t && (namer != nil || !hasKeptName || t.Spec.Node == "" || !t.Metadata.Deleted.IsZero()) {
			continue
		}
		replica := homeName(t.Spec.Service, t.Spec.Slot)
		for _, v := range o.writtenVolumes(t) {
			all := parseNames(provenance.Of(v).NamedAfter)
			names := o.namesFor(t, namer == t, all[replica])
			if names == all[replica] || v.Metadata.UID == 0 || v.Status.Step.Turn != 0 {
				continue
			}
			if tx.Room() == 0 {
				return false
			}
			control.Modify(tx, v, func(v *v1.Volume) {
				all := parseNames(provenance.Of(v).NamedAfter)
				for _, other := range o.predecessors(t, v, all) {
					if name, _, _ := strings.Cut(other, "/"); o.isGone(name) { // or the two would take turns
						delete(all, other)
					}
				}
				all[replica] = names
				provenance.Set(v, provenance.NamedAfter, formatNames(all))
			})
		}
	}
	return true
}
