// Package taskdata has what the controllers of an agent agree on about a task's data: how a Volume is described to the
// host, and how they ask whether it is ready for a start.
package taskdata

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Task is a task of the node, with the template that its process runs.
type Task struct {
	*v1.Task
	// State is that of its main container, or nil.
	State *host.State
	// HasBegun is set if any of its containers has had a process, and IsRunning if one may have one now.
	HasBegun, IsRunning bool
}

// Keeper is told at each run what the tasks do. It returns nil if no task has to wait.
type Keeper interface {
	Begin(tx *control.Tx, all []Task) Gate
}

// Gate answers during one run.
type Gate interface {
	// Unmigrated says why a task must not start on restored data yet, or returns "".
	Unmigrated(t *v1.Task) string
	// Concerns reports whether the first start of a task has to be admitted.
	Concerns(t *v1.Task) bool
	// IsPrepared reports whether its predecessor may be stopped.
	IsPrepared(t *v1.Task, digest string) bool
	// Admits reports whether it may start now, and what is wrong if it is more than a wait.
	Admits(t *v1.Task, digest string, isEarlier bool) (ok bool, problem string)
	// IsSlow reports whether it has waited for so long that a deadline might matter.
	IsSlow(t *v1.Task) bool
	// End cancels the work that this run has not asked for.
	End()
}
