package containers

import (
	"errors"
	"fmt"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/machine/proc"
)

// shareNamespaces puts a container into the IPC and PID namespaces of the node or of another task, if it asks for
// that. The caller calls mounts.UnmountShm once the container is made.
func (w *worker) shareNamespaces(want host.Task, s *specs.Spec) error {
	if want.Template.HostPID {
		runtimespec.ShareNamespace(s, specs.PIDNamespace, "")
	}
	if want.Template.HostIPC {
		runtimespec.ShareNamespace(s, specs.IPCNamespace, "")
		runtimespec.ShareShm(s, &want.Template, runtimespec.ShmPath)
	}
	shared := want.Namespaces
	if shared.NodeFiles && want.Template.Privileged {
		s.Mounts = append(s.Mounts, runtimespec.BindHostPath("/", "/host", false))
	}
	if !shared.IPC && !shared.PID {
		return nil
	}
	owner, runs := w.h.liveState(shared.Owner)
	if !runs {
		return errOwnerEnded
	}
	w.life.OwnerAttempt = owner.Attempt
	if shared.PID {
		runtimespec.ShareNamespace(s, specs.PIDNamespace, fmt.Sprintf("/proc/%d/ns/pid", owner.PID))
	}
	if shared.IPC {
		runtimespec.ShareNamespace(s, specs.IPCNamespace, fmt.Sprintf("/proc/%d/ns/ipc", owner.PID))
		dir := w.h.paths.SharedShm(w.name)
		if err := mounts.MountShm(owner.PID, dir); err != nil {
			return fmt.Errorf("share /dev/shm of task %s: %w", shared.Owner, err)
		}
		runtimespec.ShareShm(s, &want.Template, dir)
	}
	return nil
}

var errOwnerEnded = errors.New("the task whose namespaces it shares does not run")

// liveState returns the state of a task, and whether its first process runs. The kernel knows that before the shim.
func (h *Host) liveState(task string) (s host.State, runs bool) {
	h.mu.Lock()
	if w := h.workers[task]; w != nil {
		s = w.state
	}
	h.mu.Unlock()
	return s, s.PID != 0 && proc.IsInGroup(s.PID, h.groups.Group(task)) && !proc.Find(s.PID).HasEnded()
}

// hasLost reports whether the attempt whose namespaces the container has joined is over.
func (w *worker) hasLost(owner string) bool {
	if w.life.OwnerAttempt == 0 || owner == "" {
		return false
	}
	s, runs := w.h.liveState(owner)
	return !runs || s.Attempt != w.life.OwnerAttempt
}
