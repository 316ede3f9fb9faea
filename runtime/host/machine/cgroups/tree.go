package cgroups

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"
)

// Tree has the control groups of a node's tasks. They are below a group that the init system has delegated to the node, or at the top.
type Tree struct {
	parent string // of all tasks
	top    string // of tasks that were started without a delegated group, until their next start
	mu     sync.Mutex
	atTop  map[string]bool
}

// NewTree returns the groups below the delegated one, which may be "".
func NewTree(delegated, instance string) (*Tree, error) {
	top := "/warren-" + instance
	t := &Tree{top: top, parent: delegated + top, atTop: map[string]bool{}}
	if delegated == "" {
		return t, nil
	}
	old, err := children(top)
	for _, task := range old {
		t.atTop[task] = true
	}
	return t, err
}

// Group returns the group of a task.
func (t *Tree) Group(task string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.atTop[task] {
		return t.top + "/" + task
	}
	return t.parent + "/" + task
}

// NewGroup returns the group in which a task is about to start.
func (t *Tree) NewGroup(task string) string {
	if t.Group(task) != t.parent+"/"+task {
		_ = t.Remove(task) // empty, if it is still there
	}
	return t.parent + "/" + task
}

// Tasks returns the tasks that have a group.
func (t *Tree) Tasks() ([]string, error) {
	all, err := children(t.parent)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.AppendSeq(all, maps.Keys(t.atTop)), err
}

// Remove deletes the group of a task that has ended.
func (t *Tree) Remove(task string) error {
	err := Remove(t.Group(task))
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.atTop, task)
	}
	return err
}

// RemoveAll deletes all groups. No task may run.
func (t *Tree) RemoveAll() error { return errors.Join(Remove(t.parent), Remove(t.top)) }

// ReserveMemory makes the reservations of tasks count, and returns how many bytes they have reserved together.
func (t *Tree) ReserveMemory() (sum int64, err error) {
	return reserveMemory(filepath.Join(Mountpoint, t.parent))
}
