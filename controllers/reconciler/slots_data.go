package reconciler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/ties"
)

// slotData is where the slots have data that their template does not tell of.
type slotData struct {
	homes        []string // by slot number, from 1
	imageVolumes []string // the paths at which images have declared volumes
	conflict     string   // why a user has to choose a home before tasks are created, or ""
}

func locateData(p *plan, sl *slots) slotData {
	homes, conflict := sl.findHomes()
	return slotData{homes: homes, conflict: conflict, imageVolumes: sl.learnImageVolumes(p)}
}

// The home of a slot is the node on which it has written a host path. The service remembers it, in case the node is
// removed. The node remembers the path, in case the service is deleted or renamed.

// staysOnNodes reports whether each slot keeps the node on which it has run.
func (o *observed) staysOnNodes() bool {
	return o.svc.Spec.Mode == v1.Replicated && ties.Of(o.svc, nil).HostPaths == ties.Holds
}

// hasWritten reports whether a task may have written a host path. One that has never started does not count, so
// that a node which does not allow the path is not chosen for good.
func (o *observed) hasWritten(t *v1.Task) bool {
	isOwn := t.Spec.Slot > 0 && t.Metadata.Owner.UID == o.svc.Metadata.UID
	return isOwn && !t.Status.StartedAt.IsZero() && (t.Spec.WritesHostPath() || t.Status.ChangedFiles)
}

// findHomes returns the homes of the slots, and why one of them cannot be told.
func (sl *slots) findHomes() (homes []string, conflict string) {
	if !sl.staysOnNodes() {
		return sl.homesOfChangedFiles(), ""
	}
	homes = slices.Clone(sl.svc.Status.Nodes)
	set := func(number int, node string) {
		homes = append(homes, make([]string, max(0, number-len(homes)))...)
		homes[number-1] = node
	}
	for _, t := range sl.all {
		if sl.hasWritten(t) && (homeIn(homes, t.Spec.Slot) == "" || t == sl.holder[slotOf(t)]) {
			set(t.Spec.Slot, t.Spec.Node)
		}
	}
	for number := 1; number <= *sl.svc.Spec.Replicas; number++ {
		t := sl.holder[slot{number: number}]
		if homeIn(homes, number) != "" || t != nil && t.Spec.WritesHostPath() {
			continue
		}
		switch nodes := sl.earlierHomes(number); {
		case len(nodes) == 1:
			set(number, nodes[0])
		case len(nodes) > 1 && sl.lastCount == 0 && conflict == "":
			conflict = fmt.Sprintf("earlier services have left data at its host path on the nodes %s; "+
				"choose one with a constraint, like node.name == %s", strings.Join(nodes, ", "), nodes[0])
		}
	}
	return homes, conflict
}

func homeIn(homes []string, slot int) string {
	if slot == 0 || slot > len(homes) {
		return ""
	}
	return homes[slot-1]
}

func homeName(service string, slot int) string { return service + "/" + strconv.Itoa(slot) }

// earlierHomes returns the nodes with the most data that earlier services have left for a slot, as far as constraints
// allow them.
func (o *observed) earlierHomes(slot int) (nodes []string) {
	most := 1
	for _, n := range o.nodes {
		if o.placement.unfit[n.Metadata.Name] != "" {
			continue
		}
		if slices.Contains(n.Status.Homes, homeName(o.svc.Metadata.Name, slot)) {
			return []string{n.Metadata.Name}
		}
		paths := o.dataOn(n, slot)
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
func (o *observed) dataOn(n *v1.Node, slot int) (paths []string) {
	for _, data := range n.Status.HostData {
		if o.belongsTo(data, slot) && !slices.Contains(paths, data.Path) {
			paths = append(paths, data.Path)
		}
	}
	return paths
}

// belongsTo reports whether a slot has written some data, or inherits it from a service that no longer does. Services
// that run side by side are not drawn to one node: they may only share a directory for logs.
func (o *observed) belongsTo(data v1.HostData, slot int) bool {
	switch {
	case data.Slot != slot:
		return false
	case data.Service == o.svc.Metadata.Name:
		return true
	}
	return slices.Contains(o.svc.Spec.DataPaths(), data.Path) && o.isAbandoned(data)
}

func (o *observed) isAbandoned(data v1.HostData) bool {
	writer, exists := o.service(data.Service)
	if !exists || policy.IsScaledToZero(writer) {
		return true
	}
	return !slices.Contains(writer.Spec.DataPaths(), data.Path)
}

// holdsUpDependency reports whether the successor of a task waits for a service that in turn waits for a host path of
// the task.
func (o *observed) holdsUpDependency(t, next *v1.Task) bool {
	n := o.named[t.Spec.Node]
	if n == nil || next.Status.Reason != v1.ReasonDependency {
		return false
	}
	kept := next.Spec.DataPaths()
	givenUp := slices.DeleteFunc(t.Spec.DataPaths(), func(path string) bool { return slices.Contains(kept, path) })
	for _, on := range v1.OnServices(o.svc.Spec.DependsOn) {
		isNewToIt := func(path string) bool {
			written := v1.HostData{Path: path, Service: on.Service, Slot: t.Spec.Slot}
			return slices.Contains(givenUp, path) && !slices.Contains(n.Status.HostData, written)
		}
		if heir, ok := o.service(on.Service); ok && slices.ContainsFunc(heir.Spec.DataPaths(), isNewToIt) {
			return true
		}
	}
	return false
}

// homesOfChangedFiles returns the homes of the slots that have changed the files of a writable mount. Most tasks only
// read them, and their slots have none.
func (sl *slots) homesOfChangedFiles() []string {
	spec := &sl.svc.Spec
	if spec.Mode != v1.Replicated || !spec.HasWritableSources() {
		return nil
	}
	homes := make([]string, max(*spec.Replicas, len(sl.svc.Status.Nodes)))
	for i := range homes {
		homes[i] = sl.homeOfChangedFiles(slot{number: i + 1})
	}
	for len(homes) > 0 && homes[len(homes)-1] == "" {
		homes = homes[:len(homes)-1]
	}
	if len(homes) == 0 {
		return nil
	}
	return homes
}

func (sl *slots) homeOfChangedFiles(s slot) string {
	t, known := sl.holder[s], homeIn(sl.svc.Status.Nodes, s.number)
	switch {
	case t != nil && ties.Of(sl.svc, t).Uploads == ties.Holds:
		return t.Spec.Node
	case t != nil && sl.nodeOfVolumes(t) != "": // it stays anyway, and has to follow a move or a failover
		return ""
	case t != nil && t.Status.Ready: // its node has looked, and has none
		return ""
	case known != "":
		return known
	}
	name := homeName(sl.svc.Metadata.Name, s.number)
	for _, n := range sl.nodes {
		// Either the last task has saved files as it stopped, or the service was deleted and applied again.
		isCandidate := t == nil && sl.placement.unfit[n.Metadata.Name] == "" || t != nil && v1.RequiredNode(t) == n.Metadata.Name
		if isCandidate && slices.Contains(n.Status.Homes, name) {
			return n.Metadata.Name
		}
	}
	return ""
}

// learnImageVolumes returns the volumes of the service's images. None is ever forgotten, since it may have data.
// The mounts of its tasks count, too.
func (o *observed) learnImageVolumes(p *plan) []string {
	known := o.knownImageVolumes()
	for _, t := range o.live {
		var paths []string
		for _, m := range t.Spec.Mounts {
			if len(t.Spec.SlotVolumes) > 0 && isImageVolume(t, m) {
				paths = append(paths, m.Path)
			}
		}
		// A task from a Kubernetes manifest is held back only if a leader of the last release has not marked it.
		// Its successor is marked.
		if o.lacksImageVolumes(t) && o.svc.Metadata.Annotations[v1.AnnotationKubernetes] == "" {
			paths = append(paths, t.Status.Unmounted...)
		}
		for _, dir := range paths {
			if !slices.Contains(known, dir) {
				known = append(slices.Clone(known), dir)
				p.event(v1.ReasonImageVolumes, "the image declares a volume at %s, so each replica gets one: warrenctl get volumes",
					dir)
			}
		}
	}
	return known
}

// knownImageVolumes returns the recorded paths. A new service gets those of an earlier one of its name, which its
// present image may not declare.
func (o *observed) knownImageVolumes() []string {
	known := o.svc.Status.ImageVolumes
	if o.svc.Status.Count > 0 {
		return known
	}
	for _, v := range control.List[v1.Volume](o.tx) {
		a := v.Metadata.Annotations
		isInherited := a[v1.AnnotationImageVolumeOf] == o.svc.Metadata.Name && v.Metadata.Deleted.IsZero()
		if isInherited && !slices.Contains(known, a[v1.AnnotationImageVolumePath]) {
			known = append(slices.Clone(known), a[v1.AnnotationImageVolumePath])
		}
	}
	return known
}
