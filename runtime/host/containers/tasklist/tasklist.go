// Package tasklist is the read-only view that the supervisors of a host have of its containers.
package tasklist

import (
	"slices"

	"warren.io/warren/runtime/host"
)

// List is a copy of what the host knows about its containers at one moment.
type List struct {
	Tasks []Task // in no order
	// Complete is set once the containers of an earlier run have been adopted.
	Complete bool
	// DesiredKnown is set once the host has been told what to run.
	DesiredKnown bool
}

// Task is one container: that of a task, a sidecar or an init container.
type Task struct {
	Name     string
	Want     *host.Task // nil if the container is unwanted, or the desired state is unknown; must not be changed
	State    host.State
	Standing host.Standing
}

// Source returns the current list. It takes the host's lock, so the caller must not hold a lock that the host needs
// while it holds its own.
type Source func() List

// Find returns the container with a name, or the zero value.
func (l List) Find(name string) Task {
	if i := slices.IndexFunc(l.Tasks, func(t Task) bool { return t.Name == name }); i >= 0 {
		return l.Tasks[i]
	}
	return Task{}
}
