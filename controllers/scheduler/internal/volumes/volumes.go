// Package volumes decides on which nodes volumes and their standbys are.
//
// A new volume is bound to the node of its first task, as with WaitForFirstConsumer in Kubernetes. From then on its
// tasks follow it. It changes its node by a move (move.go), or by a failover (failover.go) to its standby
// (standby.go). Each run of the scheduler takes one step for each volume (step.go); agents copy the data, and
// report in the status.
package volumes

import (
	"cmp"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/ties"
)

// Index has all volumes by name.
type Index map[string]*Volume

// Volume is a volume of the snapshot, with what other objects and this run say about it.
type Volume struct {
	*v1.Volume
	Node    string // the current or chosen node; "" if there is none yet
	Blocked string // why no task can have the volume now, as a clause that follows its name, or ""

	wanted       string // the node that the spec or an operation asks for, or ""
	promoted     string // the standby that an operation asks to take over, or ""
	awaitsCommit bool   // Place has changed it in this run
}

// Update reads the volumes, and reports whether tasks may fit differently now. Choices of the last run only count
// if they were committed.
func (all Index) Update(tx *control.Tx, nodes []*v1.Node) (changed bool) {
	list := control.List[v1.Volume](tx)
	kept := v1.IndexKept(nodes, list)
	moves, promotions := requestedNodes(tx, v1.OperationMove), requestedNodes(tx, v1.OperationPromote)
	changed = len(list) != len(all)
	exists := map[string]bool{}
	for _, v := range list {
		name := v.Metadata.Name
		id := v1.DataID(name, v.Metadata.UID)
		is := &Volume{Volume: v, wanted: placement.VolumeNode(v, moves[id]), promoted: promotions[id]}
		is.Node = cmp.Or(v.Status.Node, is.wanted)
		is.Blocked = cmp.Or(v1.StepReason(v), kept.Reason(v))
		changed = changed || is.differsFrom(all[name])
		all[name], exists[name] = is, true
	}
	maps.DeleteFunc(all, func(name string, _ *Volume) bool { return !exists[name] })
	return changed
}

func (v *Volume) differsFrom(old *Volume) bool {
	if old == nil || old.awaitsCommit { // the last run has skipped its tasks
		return true
	}
	return old.Node != v.Node || old.Blocked != v.Blocked || !Same(old.Volume, v.Volume)
}

// Same reports whether two revisions of a volume call for the same decisions.
func Same(a, b *v1.Volume) bool {
	x, y := &a.Status, &b.Status
	sameSpec := a.Spec == b.Spec && a.Metadata.Deleted.Equal(b.Metadata.Deleted)
	sameData := x.Made == y.Made && x.StepResult == y.StepResult && v1.DataMissing(a) == v1.DataMissing(b)
	sameMove := x.Node == y.Node && v1.SameMove(a, b) && sameReports(&x.Move, &y.Move)
	sameSet := a.Metadata.Annotations[ties.AnnotationWrittenWith] == b.Metadata.Annotations[ties.AnnotationWrittenWith]
	samePlace := sameMove && sameSet && sameStandby(a, b)
	return sameSpec && sameData && samePlace
}

func sameReports(x, y *v1.VolumeMove) bool {
	sameProgress := x.Still == y.Still && x.Near == y.Near && x.Arrived == y.Arrived
	return sameProgress && x.Cleared == y.Cleared && x.ClearedBy == y.ClearedBy
}

// sameStandby reports whether two versions of a volume call for the same decisions about its standby.
func sameStandby(a, b *v1.Volume) bool {
	x, y := &a.Status.Standby, &b.Status.Standby
	sameWriter := x.Writer.Turn == y.Writer.Turn && x.Writer.Behind == y.Writer.Behind
	sameCopy := x.Copy == y.Copy && slices.Equal(x.MissingImages, y.MissingImages)
	return sameWriter && sameCopy && sameDecisions(x, y) && diskFaultOf(a) == diskFaultOf(b)
}

func sameDecisions(x, y *v1.VolumeStandbyStatus) bool {
	sameTerms := x.Turn == y.Turn && x.Left == y.Left && x.Former == y.Former
	sameState := x.Obstacle == y.Obstacle && x.SilentSince.Equal(y.SilentSince)
	return sameTerms && sameState && slices.Equal(x.Images, y.Images)
}

// requestedNodes returns the nodes that running operations of a type ask for, by the ID of the data.
func requestedNodes(tx *control.Tx, kind v1.VolumeOperationType) map[string]string {
	nodes := map[string]string{}
	for _, op := range control.List[v1.VolumeOperation](tx) {
		if op.Spec.Type == kind && op.Status.Phase == v1.OperationRunning {
			nodes[v1.DataID(op.Spec.Volume, op.Status.VolumeUID)] = op.Spec.Node
		}
	}
	return nodes
}

// AwaitsCommit reports whether Place has changed a volume of a task. The effect on the task is known after the
// commit.
func (all Index) AwaitsCommit(t *v1.Task) bool {
	for name := range t.Spec.Volumes() {
		if v := all[name]; v != nil && v.awaitsCommit {
			return true
		}
	}
	return false
}

// Unbound returns the volumes of a task that have no node yet.
func (all Index) Unbound(t *v1.Task) (unbound []*Volume) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if v := all[name]; v != nil && v.Status.Node == "" {
			unbound = append(unbound, v)
		}
	}
	return unbound
}

// Bind gives the unbound volumes of a task its node.
func (all Index) Bind(tx *control.Tx, t *v1.Task, node string) {
	for _, v := range all.Unbound(t) {
		v.bind(tx, node)
	}
}

func (v *Volume) bind(tx *control.Tx, node string) {
	control.Modify(tx, v.Volume, func(v *v1.Volume) { v.Status.Node = node })
	v.Node = node
}

// bindForCronJobs gives new volumes the node of a bound CronJob that mounts them, whose tasks are never scheduled.
func (all Index) bindForCronJobs(tx *control.Tx) {
	for _, c := range control.List[v1.CronJob](tx) {
		node := c.Status.Binding.Node
		if node == "" || node != c.Spec.Node {
			continue
		}
		for m := range c.Spec.JobTemplate.AllMounts() {
			if v := all[m.Volume]; v != nil && v.canBindTo(node) && tx.Room() > 0 {
				v.bind(tx, node)
				v.awaitsCommit = true
			}
		}
	}
}

func (v *Volume) canBindTo(node string) bool {
	needsNode := v.Status.Node == "" && !v.Spec.PerSlot && !v.Spec.Remote()
	isAvailable := v.Blocked == "" && !v.awaitsCommit && v.Metadata.Deleted.IsZero()
	return needsNode && isAvailable && cmp.Or(v.Node, node) == node
}

// Excludes reports whether t needs to be the only writer of a volume that other writes.
func (all Index) Excludes(t, other *v1.Task) bool {
	alone := t.Spec.ExclusiveVolumes()
	for name, writes := range t.Spec.Volumes() {
		v := all[name]
		hasOneWriter := v != nil && v.Spec.Access == v1.SingleWriter
		if writes && hasOneWriter && !composename.WritesBeside(t, other) {
			alone = append(alone, name)
		}
	}
	return slices.ContainsFunc(alone, func(name string) bool {
		writes, _ := other.Spec.MountsVolume(name)
		return writes
	})
}
