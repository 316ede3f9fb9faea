package lifecycle

import (
	"slices"

	"warren.io/warren/runtime/host"
)

// This file is the read-only view that the supervisors of a host have of its containers.

// TaskList is a copy of what the host knows about its containers at one moment.
type TaskList struct {
	Tasks []ListedTask // in no order
	// Complete is set once the containers of an earlier run have been adopted.
	Complete bool
	// DesiredKnown is set once the host has been told what to run.
	DesiredKnown bool
}

// ListedTask is one container: that of a task, a sidecar or an init container.
type ListedTask struct {
	Name     string
	Want     *host.Task // nil if the container is unwanted, or the desired state is unknown; must not be changed
	State    host.State
	Standing host.Standing
}

// TaskSource returns the current list. It takes the host's lock, so the caller must not hold a lock that the host needs
// while it holds its own.
type TaskSource func() TaskList

// Find returns the container with a name, or the zero value.
func (l TaskList) Find(name string) ListedTask {
	if i := slices.IndexFunc(l.Tasks, func(t ListedTask) bool { return t.Name == name }); i >= 0 {
		return l.Tasks[i]
	}
	return ListedTask{}
}
