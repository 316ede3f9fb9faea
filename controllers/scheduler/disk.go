package scheduler

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
)

var diskSpace = filter{
	cause: "disk", remedy: preempting,
	skipForStandby: true, // its copy takes the space already
	admits: func(t *v1.Task, n *nodeInfo) bool {
		return reservations(t).Disk == 0 || reservations(t).Disk <= n.freeDisk(t)
	},
	one:  "1 node lacks disk space",
	many: "%d nodes lack disk space",
	detail: func(t *v1.Task, n *nodeInfo) string {
		return lacks("disk space", size(reservations(t).Disk), size(n.freeDisk(t)), size(n.node.Status.Capacity.Disk))
	},
}

// fitMachine shares the cause of workingDisk, by which others know that a task waits for a node.
var fitMachine = filter{
	cause: v1.CauseDiskFault, remedy: waiting,
	admits: func(_ *v1.Task, n *nodeInfo) bool { return v1.DiskFaultOf(n.node).Reason != v1.DiskUnfit },
	one:    "1 node cannot run tasks",
	many:   "%d nodes cannot run tasks",
	detail: func(_ *v1.Task, n *nodeInfo) string { return "cannot run tasks: " + n.node.Status.DiskFault.Message },
}

// workingVolumesDisk keeps new volumes and standbys off a faulty disk, to which they would stay bound.
var workingVolumesDisk = filter{
	cause: v1.CauseDiskFault, remedy: waiting,
	admits: func(t *v1.Task, n *nodeInfo) bool {
		return !v1.VolumesFaultOf(n.node).PreventsTasks() || !n.gainsVolume(t)
	},
	one:  "1 node cannot write to its disk for volumes",
	many: "%d nodes cannot write to their disks for volumes",
	detail: func(_ *v1.Task, n *nodeInfo) string {
		return "cannot write to its disk for volumes: " + n.node.Status.VolumesFault.Message
	},
}

// gainsVolume reports whether a task has a volume that is not on the node yet.
func (n *nodeInfo) gainsVolume(t *v1.Task) bool {
	for name := range t.Spec.Volumes() {
		if v := n.volumes[name]; v != nil && v.Status.Node != n.name {
			return true
		}
	}
	return false
}

// workingDisk is the last filter, so its cause means that the task fits once the disk works again.
var workingDisk = filter{
	cause: v1.CauseDiskFault, remedy: waiting,
	admits: func(t *v1.Task, n *nodeInfo) bool {
		fault := v1.DiskFaultOf(n.node)
		if fault.Reason == v1.DiskNoInodes && t.Spec.Job != "" && len(t.Spec.Volumes()) > 0 {
			return true // it may be there to delete files, and the node has a reserve for its start
		}
		return fault.Reason == "" || !fault.PreventsTasks() && placement.StandsInFor(t) == "" // or it would bounce between full nodes
	},
	one:  "1 node cannot write to its disk",
	many: "%d nodes cannot write to their disks",
	detail: func(_ *v1.Task, n *nodeInfo) string {
		return "cannot write to its disk: " + n.node.Status.DiskFault.Message
	},
}

// freeDisk returns the space that a task can reserve. What is in use does not count against a task whose own data that
// may be, or a database that has grown into its reservation could never start again.
func (n *nodeInfo) freeDisk(t *v1.Task) meta.Bytes {
	hasDataHere := n.predecessor(t) != nil || len(t.Spec.HostData) > 0
	for name := range t.Spec.Volumes() {
		v := n.volumes[name]
		hasDataHere = hasDataHere || v != nil && v.Status.Node == n.name
	}
	if hasDataHere {
		return n.free().Disk
	}
	return min(n.free().Disk, n.node.Status.DiskFree)
}

// mayLackDisk prefers the nodes on which a reservation fits even if the other tasks have used nothing of theirs. Nobody
// knows how much they have, so as a filter this would lock a task out beside one that has grown.
func mayLackDisk(t *v1.Task, n *nodeInfo) int {
	wanted := reservations(t).Disk
	return oneIf(wanted > 0 && wanted > n.node.Status.DiskFree-n.used.Disk)
}

// hasFullDisk ranks a node without free space last.
func hasFullDisk(t *v1.Task, n *nodeInfo) int {
	lacksRoomForVolume := v1.VolumesFaultOf(n.node).Reason != "" && n.gainsVolume(t)
	return oneIf(v1.DiskFaultOf(n.node).Reason != "" || lacksRoomForVolume)
}

// lowDisk is the free space below which the next image may not fit.
const lowDisk = 512 << 20

// isLowOnDisk prefers the nodes that have room to spare.
func isLowOnDisk(_ *v1.Task, n *nodeInfo) int {
	st := &n.node.Status
	return oneIf(st.DiskFull != "" || st.DiskFree < min(lowDisk, st.Capacity.Disk/10))
}
