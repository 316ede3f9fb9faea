package v1

import "warren.io/warren/apis/meta"

// Shortage is something that the tasks of a node share, and that is running out or just has.
type Shortage struct {
	// Resource is memory, disk, inodes, processes, files or connections.
	Resource SharedResource `json:"resource"`
	// Path is a directory on the file system that lacks disk space or inodes.
	Path string `json:"path,omitempty"`
	// Acute is set while tasks may fail because of the shortage, and for a short time after. Otherwise it is a warning.
	Acute bool `json:"acute,omitempty"`
	// Offender is the service that has taken the resource, as in spec.service of a task. It is empty if no task has.
	Offender string `json:"offender,omitempty"`
	// Task is the task of the offender that has taken it. During an update it may be an old one or a new one.
	Task string `json:"task,omitempty"`
	// Victims are the other services that have suffered, or would have, the most important first. At most 3 are listed.
	Victims []string `json:"victims,omitempty"`
	// Message is a sentence about all of this.
	Message string `json:"message"`
}

// ShortagesOf returns the shortages of a node, which may be nil. Those of a node that is down are history.
func ShortagesOf(n *Node) []Shortage {
	if n == nil || len(n.Status.Shortages) == 0 || n.Status.State == NodeDown {
		return nil
	}
	return n.Status.Shortages
}

// Words for the state of a node with shortages.
const (
	ReasonShortage = "Shortage" // one of them is acute
	ReasonDiskLow  = "DiskLow"  // a disk will be full if nothing is done
)

// shortageWord returns the word for the shortages of a node, or "".
func shortageWord(n *Node) (word string) {
	for _, s := range ShortagesOf(n) {
		if s.Acute {
			return ReasonShortage
		}
		word = ReasonDiskLow
	}
	return word
}

// SharedResource is something that all tasks of a node draw from.
type SharedResource string

// The values of SharedResource.
const (
	SharedMemory    SharedResource = "memory"
	SharedDisk      SharedResource = "disk"
	SharedInodes    SharedResource = "inodes"
	SharedProcesses SharedResource = "processes" // and threads
	SharedFiles     SharedResource = "files"     // open ones

	SharedConnections SharedResource = "connections" // that the kernel tracks
)

// EvictionPolicy says whether a node may stop a task in a shortage.
type EvictionPolicy string

// The values of EvictionPolicy.
const (
	EvictionAuto  EvictionPolicy = "Auto"  // if another service is about to suffer
	EvictionNever EvictionPolicy = "Never" // the kernel may still kill it, and its writes fail on a full disk
)

func checkEviction(p *meta.Problems, at string, policy EvictionPolicy) {
	if policy != "" && policy != EvictionAuto && policy != EvictionNever {
		p.Add(at, "%s", notAllowed(string(policy), []string{string(EvictionAuto), string(EvictionNever)}))
	}
}

// Reasons for which a task has ended in a shortage.
const (
	// ReasonEvicted: it took what its neighbours need. That counts as its failure.
	ReasonEvicted = "Evicted"
	// ReasonPreempted: it was stopped or killed because another took what it had. That is no failure of its own.
	ReasonPreempted = "Preempted"
)

// CausePreemption is the cause of a pending task for which tasks of a lower priority are being stopped.
const CausePreemption = "preemption"
