package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// awaitWriter keeps a task without a node while a departing task of another service or job can write its storage, as
// after a rename. It leaves the waiting to the node if that can see what to wait for, and pull the image meanwhile.
func (s *Cache) awaitWriter(tx *control.Tx, t *v1.Task, p *nodeInfo) bool {
	if !t.Spec.WritesStorage() {
		return false
	}
	departing := s.departingWriters(tx)
	for _, old := range slices.Concat(departing[p.name], departing[anyNode], p.handingOver(tx, t)) {
		sameNode := old.Spec.Node == p.name
		nodeWaits := sameNode && !old.Metadata.Deleted.IsZero() && v1.Supports(p.node, v1.FeatureHostData)
		if old.Spec.Service == t.Spec.Service || nodeWaits {
			continue
		}
		if m := t.Spec.CommonStorage(&old.Spec.TaskTemplate, sameNode); m != nil {
			text := fmt.Sprintf("waits until %s has stopped, which writes %s", old.Metadata.Name,
				cmp.Or(m.HostPath, "volume "+m.Volume))
			s.setPending(tx, t, v1.CauseWriter, text)
			s.revisit = s.revisit || old.Metadata.Deleted.IsZero() // it may stay after all
			return true
		}
	}
	return false
}

// anyNode is the key of the departing tasks whose storage other nodes reach, too.
const anyNode = ""

// departingWriters returns the tasks that write storage and are about to stop, by node and sorted by name.
func (s *Cache) departingWriters(tx *control.Tx) map[string][]*v1.Task {
	if s.departing != nil {
		return s.departing
	}
	s.departing = map[string][]*v1.Task{}
	for _, a := range s.assigned {
		t := a.task
		if !t.Spec.WritesStorage() || !s.mayRun(t) || !departs(tx, t) {
			continue
		}
		node := t.Spec.Node
		for m := range t.Spec.AllMounts() {
			if m.Share != nil || m.SameOnAllNodes {
				node = anyNode
			}
		}
		s.departing[node] = append(s.departing[node], t)
	}
	for _, tasks := range s.departing {
		slices.SortFunc(tasks, func(a, b *v1.Task) int { return byName(a, b.Metadata.Name) })
	}
	return s.departing
}

// handingOver returns the tasks on the node whose services have given a host path to that of t, which has not
// written it before. Their updates have yet to stop them.
func (p *nodeInfo) handingOver(tx *control.Tx, t *v1.Task) (all []*v1.Task) {
	for _, data := range p.node.Status.HostData {
		own := v1.HostData{Path: data.Path, Service: t.Spec.Service, Slot: t.Spec.Slot}
		if !slices.Contains(t.Spec.HostData, data.Path) || slices.Contains(p.node.Status.HostData, own) {
			continue
		}
		if svc, ok := control.Get[v1.Service](tx, data.Service); !ok || slices.Contains(svc.Spec.DataPaths(), data.Path) {
			continue
		}
		for _, old := range p.services[data.Service] {
			if slices.Contains(old.Spec.DataPaths(), data.Path) {
				all = append(all, old)
			}
		}
	}
	return all
}

// departs reports whether a task has to stop, even if no controller has told it so yet.
func departs(tx *control.Tx, t *v1.Task) bool {
	switch {
	case !t.Metadata.Deleted.IsZero(), t.Spec.Stop != "", t.Status.DisplacedBy != "":
		return true
	case t.Spec.Job != "":
		return isOrphan(tx, t)
	case t.Metadata.Owner.UID == 0:
		return false
	}
	svc, ok := control.Get[v1.Service](tx, t.Spec.Service)
	if !ok || svc.Metadata.UID != t.Metadata.Owner.UID {
		return true
	}
	return svc.Spec.Replicas != nil && t.Spec.Slot > *svc.Spec.Replicas
}
