// Package ties decides what has to follow a replica to another node, and what holds it on its own.
package ties

import (
	"path"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Tie is what becomes of some data or identity when its replica is to leave its node. A higher value restricts more.
type Tie int

// The values of Tie.
const (
	// None means that the task has nothing of the kind.
	None Tie = iota
	// Needed means that each node has its own, and that the task keeps no data there.
	Needed
	// Follows means that the successor has it, wherever it runs.
	Follows
	// Ends means that it is deleted with the task, so only a user's request or a failure may replace that.
	Ends
	// LeftBehind means that it stays on the node although the replica leaves. The user has to be told.
	LeftBehind
	// MayHold becomes Holds if the task writes there, which it may do as late as at its stop signal.
	MayHold
	// Holds means that it keeps the replica on its node. A LAN address does so only while that node is down.
	Holds
)

// Ties are what a replica would miss on another node.
type Ties struct {
	Volumes   Tie
	HostPaths Tie
	Uploads   Tie // what it writes to writable Secrets and Configs
	Scratch   Tie // emptyDirs, and volumes of the image at which nothing is mounted
	Root      Tie // the root file system of a Compose service, which outlasts a restart
	Hostname  Tie // a host name that would change, although the program may keep its data under it
	LAN       Tie // addresses at which only one task may answer
}

// Of decides what has to follow a task to another node, and what holds it on its own. Drains, rebalancing,
// preemption, moves of volumes, failovers and the warnings of warrenctl all go by it.
//
// svc is nil if the service is gone, or the task belongs to a job. If t is nil, it is a new task of the service.
func Of(svc *v1.Service, t *v1.Task) (ties Ties) {
	r := replicaOf(svc, t)
	writesVolume := false
	for m := range r.Spec.AllMounts() {
		switch {
		case m.Volume != "":
			ties.Volumes, writesVolume = Follows, writesVolume || !m.ReadOnly
		case m.HostPath != "" && !m.ReadsTimeZone():
			ties.HostPaths = max(ties.HostPaths, r.hostPathTie(m))
		case m.Writable:
			ties.Uploads = r.uploadTie()
		case m.EmptyDir != nil:
			ties.Scratch = Ends
		}
	}
	if len(r.Status.Unmounted) > 0 {
		ties.Scratch = Ends
	}
	if r.composeMode != "" && !r.Spec.ReadOnlyRootFilesystem {
		ties.Root = Ends
	}
	if writesVolume && r.Spec.Slot > 0 && r.hostnameWouldChange() {
		ties.Hostname = Follows
	}
	if len(r.Spec.LAN) > 0 {
		ties.LAN = r.addressTie()
	}
	return ties
}

// replica is a task, with what its service says about moving it.
type replica struct {
	*v1.Task
	composeMode string
	overlaps    bool // its successor may start before it stops, whatever it writes
	reschedules bool // the user has asked for a successor when its node is down
}

func replicaOf(svc *v1.Service, t *v1.Task) replica {
	if svc == nil {
		return replica{Task: t, composeMode: t.Metadata.Annotations[v1.AnnotationCompose]}
	}
	s := &svc.Spec
	if t == nil {
		t = &v1.Task{Spec: v1.TaskSpec{TaskTemplate: s.TaskTemplate}}
		if s.Mode != v1.Global {
			t.Spec.Slot = 1
		}
	}
	return replica{
		Task: t, composeMode: svc.Metadata.Annotations[v1.AnnotationCompose],
		overlaps:    s.Update != nil && s.Update.Order == v1.StartFirst,
		reschedules: s.NodeLoss != nil && s.NodeLoss.Action == v1.Reschedule,
	}
}

func (r replica) hostPathTie(m *v1.Mount) Tie {
	if m.ReadOnly || m.SameOnAllNodes {
		return Needed
	}
	switch {
	case r.composeMode == v1.ComposeStandalone: // Docker Compose never moves a container, whatever the path is for
		return Holds
	case !slices.Contains(r.Spec.DataPaths(), path.Clean(m.HostPath)):
		return Needed
	}
	return Holds
}

func (r replica) uploadTie() Tie {
	switch {
	case len(r.Spec.Volumes()) > 0: // the volume goes first, or it could neither move nor fail over
		return LeftBehind
	case r.Status.ChangedFiles:
		return Holds
	case r.overlaps: // the successor already runs when the task saves anything at its stop signal
		return LeftBehind
	}
	return MayHold
}

// hostnameWouldChange reports whether a task is named after its node, or in the host's network after itself. Under
// Docker the latter would have a name that stays.
func (r replica) hostnameWouldChange() bool {
	namesNode := false
	v1.ExpandTemplates(r.Spec.Hostname, func(field string) string {
		namesNode = namesNode || strings.HasPrefix(field, "Node.") && !strings.HasPrefix(field, "Node.Platform.")
		return ""
	})
	return namesNode || r.Spec.HostNetwork && r.Spec.Hostname == ""
}

// addressTie lets an address follow a volume away from a node that is down. The task cannot resume there, and its
// successor asks the LAN whether the address is free before it answers.
func (r replica) addressTie() Tie {
	if r.reschedules || len(r.Spec.Volumes()) > 0 || len(r.Spec.ExclusiveVolumes()) > 0 {
		return Follows
	}
	return Holds
}
