package rollback

import (
	"encoding/json"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file is how a set asks for the update locks of the tasks that its next revision would replace. The set
// records its wait, and the reconciler, which owns the requests to the nodes, passes it on.

// AnnotationLockWait on a Set has its LockWait.
const AnnotationLockWait = "warren.io/lock-wait"

// LockWait is the wait of a revision for update locks.
type LockWait struct {
	// Tasks are those whose locks the nodes are to take, by service. Asked is when they last changed.
	Tasks map[string][]string `json:"tasks,omitempty"`
	Asked time.Time           `json:"asked,omitzero"`
	// Since is when the wait began or was resumed. It is zero while the revision waits for something else.
	Since time.Time `json:"since,omitzero"`
	// Earlier is the time before that, as in earlier windows.
	Earlier meta.Duration `json:"earlier,omitempty"`
}

// LockWaitOf returns the wait of a set, which may be nil.
func LockWaitOf(set *v1.Set) (w LockWait) {
	if set != nil && set.Metadata.Annotations[AnnotationLockWait] != "" {
		_ = json.Unmarshal([]byte(set.Metadata.Annotations[AnnotationLockWait]), &w) // a wait that is damaged begins anew
	}
	return w
}

// Has reports whether the lock of a task is asked for.
func (w LockWait) Has(t *v1.Task) bool {
	return slices.Contains(w.Tasks[t.Spec.Service], t.Metadata.Name)
}

// Elapsed returns how long the revision has waited for locks in all.
func (w LockWait) Elapsed(now time.Time) time.Duration {
	if w.Since.IsZero() {
		return time.Duration(w.Earlier)
	}
	return time.Duration(w.Earlier) + max(now.Sub(w.Since), 0)
}

// LocksAskedFor returns the names of the tasks of a service for whose locks any set asks. A revision also replaces the tasks
// of services outside its set if they use its Secrets or Configs.
func LocksAskedFor(tx *control.Tx, service string) (tasks []string) {
	for _, set := range control.List[v1.Set](tx) {
		tasks = append(tasks, LockWaitOf(set).Tasks[service]...)
	}
	return tasks
}

// EarlierLockWait returns how long the sets that ask for the lock of a task had waited before their wait was interrupted.
func EarlierLockWait(tx *control.Tx, t *v1.Task) (longest time.Duration) {
	for _, set := range control.List[v1.Set](tx) {
		if w := LockWaitOf(set); w.Has(t) {
			longest = max(longest, time.Duration(w.Earlier))
		}
	}
	return longest
}

// ServicesInLockWait returns the services that a change of a set's wait concerns.
func ServicesInLockWait(old, new *v1.Set) []string {
	if old != nil && new != nil && old.Metadata.Annotations[AnnotationLockWait] == new.Metadata.Annotations[AnnotationLockWait] {
		return nil
	}
	return append(meta.SortedKeys(LockWaitOf(old).Tasks), meta.SortedKeys(LockWaitOf(new).Tasks)...)
}
