package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/mobility"
	"warren.io/warren/runtime/control"
)

// volumes are all volumes by name.
type volumes map[string]*volume

type volume struct {
	*v1.Volume
	node string // the current or chosen node; "" if there is none yet
	// wanted is the node that the spec or an operation asks for, or "".
	wanted string
	// promoted is the standby that an operation asks to take over, or "".
	promoted string
	// blocked is why no task can have the volume now, as a clause that follows its name, or "".
	blocked string
	// moveChanged is set if this run has changed the move. That takes effect when it is committed.
	moveChanged bool
}

// moveChanged reports whether this run has changed the move of one of the task's volumes. Its effect on the task is known after the
// commit.
func (s *Cache) moveChanged(t *v1.Task) bool {
	for name := range t.Spec.Volumes() {
		if v := s.volumes[name]; v != nil && v.moveChanged {
			return true
		}
	}
	return false
}

// volumeChanged ignores reports of agents.
func volumeChanged(old, new meta.Object) []string {
	if old != nil && new != nil {
		a, b := old.(*v1.Volume), new.(*v1.Volume)
		x, y := &a.Status.Move, &b.Status.Move
		if a.Spec == b.Spec && a.Status.Node == b.Status.Node && a.Metadata.Deleted.Equal(b.Metadata.Deleted) && v1.SameMove(a, b) && v1.DataMissing(a) == v1.DataMissing(b) &&
			a.Status.Made == b.Status.Made && a.Status.StepResult == b.Status.StepResult && sameStandby(a, b) &&
			x.Still == y.Still && x.Near == y.Near && x.Arrived == y.Arrived && x.Cleared == y.Cleared && x.ClearedBy == y.ClearedBy {
			return nil
		}
	}
	return control.One(old, new)
}

// updateVolumes reads the volumes. Choices of the last run only count if they were committed.
func (s *Cache) updateVolumes(tx *control.Tx) {
	all := control.List[v1.Volume](tx)
	was := len(s.volumes)
	if s.volumes == nil {
		s.volumes = volumes{}
	}
	there, kept, moves := map[string]bool{}, v1.IndexKept(control.List[v1.Node](tx), all), requestedNodes(tx, v1.OperationMove)
	promotions := requestedNodes(tx, v1.OperationPromote)
	for _, v := range all {
		name := v.Metadata.Name
		id := v1.DataID(name, v.Metadata.UID)
		is := &volume{Volume: v, wanted: mobility.VolumeNode(v, moves[id]), promoted: promotions[id], blocked: cmp.Or(v1.StepReason(v), kept.Reason(v))}
		is.node = cmp.Or(v.Status.Node, is.wanted)
		old := s.volumes[name]
		s.settled = s.settled && old != nil && !old.moveChanged && old.node == is.node && old.blocked == is.blocked && len(volumeChanged(old.Volume, v)) == 0
		s.volumes[name], there[name] = is, true
	}
	maps.DeleteFunc(s.volumes, func(name string, _ *volume) bool { return !there[name] })
	s.settled = s.settled && was == len(s.volumes)
}

// volumeProblem returns why a task cannot run on the node because of a volume, or "".
func (p *nodeInfo) volumeProblem(t *v1.Task) string {
	all := t.Spec.Volumes()
	for _, name := range meta.SortedKeys(all) {
		switch v := p.volumes[name]; {
		case v == nil || !v.Metadata.Deleted.IsZero():
			return "cannot have volume " + name + ", which does not exist"
		case v1.MoveStopsTasks(v.Volume):
			return fmt.Sprintf("cannot have volume %s, which is on its way to node %s", name, v.Status.Move.To)
		case v.blocked != "":
			return fmt.Sprintf("cannot have volume %s, which %s", name, v.blocked)
		case v.node != "" && v.node != p.name:
			return fmt.Sprintf("does not have volume %s, which is on node %s", name, v.node)
		case p.writer(t, name) != "":
			return fmt.Sprintf("has task %s, which writes volume %s: only one task at a time may", p.writer(t, name), name)
		}
	}
	return ""
}

// writer returns a task on the node that prevents t from writing a volume, or "". Tasks of the same slot do not: the node starts t
// when they have stopped. Of several writers it returns the oldest, for which the others wait.
func (p *nodeInfo) writer(t *v1.Task, volume string) string {
	if v := p.volumes[volume]; v == nil || v.Spec.Access != v1.SingleWriter || !t.Spec.Volumes()[volume] {
		return ""
	}
	var oldest *v1.Task
	for _, service := range meta.SortedKeys(p.services) {
		for _, x := range p.services[service] {
			takesTurns := v1.SameSlot(x, t) || p.awaitedJobs.takeTurns(x, t)
			if takesTurns || x.Metadata.Name == t.Metadata.Name || !x.Spec.Volumes()[volume] {
				continue
			}
			if oldest == nil || x.Metadata.UID < oldest.Metadata.UID {
				oldest = x
			}
		}
	}
	if oldest == nil {
		return ""
	}
	return oldest.Metadata.Name
}

func hasVolumes(t *v1.Task, p *nodeInfo) bool {
	return len(t.Spec.Volumes()) == 0 || p.volumeProblem(t) == ""
}
func lacksVolume(t *v1.Task, p *nodeInfo) string { return p.volumeProblem(t) }

// volumeReasons returns why a task is pending that can only run on the node with its data.
func (s *Cache) volumeReasons(t *v1.Task, places []*nodeInfo, reasons []v1.PendingReason) []v1.PendingReason {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v := s.volumes[name]; v != nil && v.blocked != "" {
			return []v1.PendingReason{{Cause: volumeCause, Message: fmt.Sprintf("volume %s %s", name, v.blocked)}}
		}
	}
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		v := s.volumes[name]
		if v == nil || !v.Metadata.Deleted.IsZero() {
			return []v1.PendingReason{{Cause: volumeCause, Message: fmt.Sprintf("volume %s does not exist", name)}}
		}
		if v.node == "" {
			continue
		}
		if v1.MoveStopsTasks(v.Volume) {
			return []v1.PendingReason{{Cause: volumeCause, Message: fmt.Sprintf("volume %s is on its way from node %s to %s", name, v.node, v.Status.Move.To)}}
		}
		return []v1.PendingReason{s.volumeNodeReason(t, name, v.node, places)}
	}
	return reasons
}

// volumeNodeReason returns why the node with the volume rejects a task.
func (s *Cache) volumeNodeReason(t *v1.Task, volume, node string, places []*nodeInfo) v1.PendingReason {
	reason, what := v1.PendingReason{Cause: volumeCause, Nodes: len(places)}, "is gone"
	if s.volumes[volume].Status.Node == "" {
		what = "does not exist"
	}
	for _, p := range places {
		if p.name != node {
			continue
		}
		if other := p.writer(t, volume); other != "" {
			reason.Message = fmt.Sprintf("volume %s is in use by task %s; one task at a time may write it", volume, other)
			return reason
		}
		if i := refusedBy(t, p); i >= 0 {
			reason.Cause = filters[i].cause // the reconciler makes room if that helps
			what, _, _ = strings.Cut(filters[i].detail(t, p), ": ")
		}
		if p.node.Spec.Drain != "" && reason.Cause == cordonedCause {
			what = "is drained"
		}
	}
	reason.Message = fmt.Sprintf("volume %s is on node %s, which %s", volume, node, what)
	return reason
}

const (
	volumeCause   = "volume"
	cordonedCause = "cordoned"
)

// unplacedVolumes returns the volumes of a task that have no node yet.
func (s *Cache) unplacedVolumes(t *v1.Task) (names []string) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v := s.volumes[name]; v != nil && v.Status.Node == "" {
			names = append(names, name)
		}
	}
	return names
}

// fixVolumes assigns the volumes of a task to its node permanently.
func (s *Cache) fixVolumes(tx *control.Tx, t *v1.Task, node string) {
	for _, name := range s.unplacedVolumes(t) {
		v := s.volumes[name]
		control.Modify(tx, v.Volume, func(v *v1.Volume) { v.Status.Node = node })
		v.node = node
	}
}
