package containers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// table has the workers of all tasks.
type table struct {
	mu             sync.Mutex
	workers        map[string]*worker
	foreign        map[string]bool   // containers of another cluster
	networks       map[string]string // the network that a container is in: its own, or that of its task
	ready          bool              // running tasks were adopted
	pending        []host.Task       // set before that
	desiredKnown   bool              // Set was called
	desiredChanged chan struct{}     // closed and replaced when a desired task changes
	rejoined       chan struct{}     // from LeaveNetwork until RejoinNetwork, which closes it
	frozen         bool              // StopAll was called
	deviceWatch    sync.Once         // starts with the first task that has devices
	diskFault      v1.DiskFault      // see SetDiskFault
	locksChanged   chan struct{}     // see UpdateLocksChanged
}

func newTable() *table {
	return &table{workers: map[string]*worker{}, foreign: map[string]bool{}, networks: map[string]string{},
		desiredChanged: make(chan struct{}), locksChanged: make(chan struct{}, 1)}
}

var errFrozen = errors.New("all tasks are being stopped")

// Set implements host.Tasks.
func (h *Host) Set(_ context.Context, want []host.Task) error {
	byName := make(map[string]*host.Task, len(want))
	for _, t := range want {
		if t.Name == "" || byName[t.Name] != nil {
			return fmt.Errorf("set tasks: the name %q is empty or used twice", t.Name)
		}
		byName[t.Name] = &t
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frozen {
		return fmt.Errorf("set tasks: %w", errFrozen)
	}
	if h.ctx.Err() != nil {
		return fmt.Errorf("set tasks: %w", h.ctx.Err())
	}
	if !h.ready {
		h.pending, h.desiredKnown = slices.Clone(want), true
		return nil
	}
	first := !h.desiredKnown
	h.desiredKnown = true
	h.apply(byName)
	if first {
		h.notifyAll() // the desired state of an adopted task that is not wanted has not changed
		h.background.Go(h.sweep)
	}
	return nil
}

// apply gives each worker its part of the desired state. The caller holds the lock.
func (h *Host) apply(byName map[string]*host.Task) {
	if stopsAll := h.keepLogs.Load(); !stopsAll { // a stop of all says nothing about the tasks of this node
		h.hostPaths.MarkEarlier(byName)
	}
	standings := make(map[string]host.Standing, len(byName))
	for name, t := range byName { // a change of it must not interrupt a pull
		standings[name], t.Standing = t.Standing, host.Standing{}
	}
	for name, w := range h.workers {
		w.standing = standings[name]
		w.setDesired(byName[name])
	}
	for name, t := range byName {
		if h.workers[name] == nil {
			w := h.newWorker(lifecycle.New(t))
			w.want, w.standing = t, standings[name]
			h.background.Go(w.run)
		}
	}
	h.updateForcedStops()
}

func (h *Host) newWorker(c *lifecycle.Container) *worker {
	w := &worker{h: h, name: c.Name, life: c, state: c.State(), wake: make(chan struct{}, 1), outOfMemory: make(chan struct{}, 1)}
	h.workers[w.name] = w
	return w
}

// notifyAll wakes all workers. The caller holds the lock.
func (t *table) notifyAll() {
	for _, w := range t.workers {
		w.notify()
	}
}

// Observe implements host.Tasks.
func (h *Host) Observe(context.Context) ([]host.State, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.ready {
		return nil, host.ErrNotReady
	}
	states := make([]host.State, 0, len(h.workers))
	for _, w := range h.workers {
		state, exists := w.observed()
		if !exists {
			continue
		}
		state.UpdateLock = w.updateLockState()
		state.Warning = w.warning()
		state.ChangedFiles = state.Phase == host.Running && w.changedFiles.Load()
		state.Hold = h.short.Hold(state)
		states = append(states, state)
	}
	slices.SortFunc(states, func(a, b host.State) int { return strings.Compare(a.Name, b.Name) })
	return states, nil
}

// list implements lifecycle.TaskSource.
func (t *table) list() lifecycle.TaskList {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]lifecycle.ListedTask, 0, len(t.workers))
	for name, w := range t.workers {
		all = append(all, lifecycle.ListedTask{Name: name, Want: w.want, State: w.state, Standing: w.standing})
	}
	return lifecycle.TaskList{Tasks: all, Complete: t.ready, DesiredKnown: t.desiredKnown}
}

// runningState returns the state of a running task.
func (t *table) runningState(task string) (host.State, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready {
		return host.State{}, host.ErrNotReady
	}
	w := t.workers[task]
	switch {
	case w == nil:
		return host.State{}, fmt.Errorf("task %w", host.ErrNotFound)
	case w.state.Phase != host.Running:
		return host.State{}, fmt.Errorf("%w; it is %s", host.ErrNotRunning, strings.ToLower(string(w.state.Phase)))
	}
	return w.state, nil
}

// wantedImages returns the images of all desired tasks, by digest and by name. ok is false until they are known.
func (t *table) wantedImages() (wanted map[string]bool, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	wanted = map[string]bool{}
	for _, w := range t.workers {
		if w.want == nil {
			continue
		}
		ref := w.want.Template.Image
		if name, err := ociarchive.FullName(ref, ""); err == nil {
			wanted[name] = true
		}
		wanted[ociarchive.PinnedDigest(ref, w.want.ImageDigest)] = true
		for _, parts := range w.want.Template.ArchiveImages() {
			wanted[ociarchive.PinnedDigest(parts, "")] = true
		}
	}
	delete(wanted, "")
	return wanted, t.ready && t.desiredKnown
}

// owned reports whether a task, or a container of another cluster, has a name.
func (t *table) owned(task string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.workers[task] != nil || t.foreign[task]
}

// networkUser returns a container that is in a network, or "" if none is.
func (t *table) networkUser(network string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for container, id := range t.networks {
		if id == network {
			return container
		}
	}
	return ""
}

// namedDevices returns the devices that other containers ask for by name, whether they have them now or not: another container of the same task that
// starts later, or a task that waits for its next attempt.
func (t *table) namedDevices(except string) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, w := range t.workers {
		if name == except || w.want == nil {
			continue
		}
		for _, r := range w.want.Template.Devices {
			if strings.Contains(r.Class, "=") {
				names = append(names, r.Class)
			}
		}
	}
	return names
}

func (t *table) hasContainerOf(task string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.workers {
		if v1.TaskOf(name) == task {
			return true
		}
	}
	return false
}
