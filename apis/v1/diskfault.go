package v1

// DiskFault is why a node cannot write to its data directory, or cannot run tasks at all.
type DiskFault struct {
	// Reason is "ReadOnly", "Stalled", "NoInodes", "NoSpace", "IOError" or "Unfit".
	Reason DiskFaultReason `json:"reason,omitempty"`
	// Message describes the fault.
	Message string `json:"message,omitempty"`
}

// DiskFaultReason is a way in which a disk fails.
type DiskFaultReason string

// The values of DiskFaultReason.
const (
	DiskReadOnly DiskFaultReason = "ReadOnly" // the file system refuses writes
	DiskStalled  DiskFaultReason = "Stalled"  // writes do not return
	DiskNoInodes DiskFaultReason = "NoInodes" // no file can be created
	DiskNoSpace  DiskFaultReason = "NoSpace"  // the disk is full
	DiskIOError  DiskFaultReason = "IOError"  // the device reports errors, or is gone
	DiskUnfit    DiskFaultReason = "Unfit"    // the disk works, but the machine lacks something that tasks need
)

// ConditionUnfit of a Node takes the place of ConditionDiskFault for the reason DiskUnfit.
const ConditionUnfit = "Unfit"

// ConditionDiskFault of a Node is True while its status has a disk fault. It has the reason and message of the fault.
const ConditionDiskFault = "DiskFault"

// ReasonDamaged is the reason of a Volume's ConditionDiskFault from the first sign that the disk has damaged its data,
// until that data is replaced or accepted. Its tasks may still work.
const ReasonDamaged = "Damaged"

// CauseDiskFault is the cause of a pending task that a node would take but for its disk.
const CauseDiskFault = "diskFault"

// DiskFaultOf returns the disk fault of a node, which may be nil.
func DiskFaultOf(n *Node) DiskFault {
	if n == nil || n.Status.DiskFault.Reason == "" {
		return DiskFault{}
	}
	return n.Status.DiskFault
}

// VolumesFaultOf is like DiskFaultOf for the disk of the node's volumes.
func VolumesFaultOf(n *Node) DiskFault {
	if n == nil || n.Status.VolumesFault.Reason == "" {
		return DiskFault{}
	}
	return n.Status.VolumesFault
}

// PreventsTasks reports whether a node with this fault gets no tasks. A full disk does not count: a new task may
// replace the one that has filled it.
func (f DiskFault) PreventsTasks() bool { return f.Reason != "" && f.Reason != DiskNoSpace }
