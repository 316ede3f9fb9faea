package containerd

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/mounts"
	"warren.io/warren/runtime/host/containerd/internal/procwatch"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/internal/proc"
)

// shareNamespaces puts a container into the IPC and PID namespaces of the node or of another task, if it asks for
// that. The caller calls mounts.UnmountShm once the container is made.
func (c *container) shareNamespaces(want host.Task, s *specs.Spec) error {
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
	owner, runs := c.h.liveState(shared.Owner)
	if !runs {
		return errOwnerEnded
	}
	c.rec.ownerAttempt = owner.Attempt
	if shared.PID {
		runtimespec.ShareNamespace(s, specs.PIDNamespace, fmt.Sprintf("/proc/%d/ns/pid", owner.PID))
	}
	if shared.IPC {
		runtimespec.ShareNamespace(s, specs.IPCNamespace, fmt.Sprintf("/proc/%d/ns/ipc", owner.PID))
		dir := c.h.paths.SharedShm(c.name)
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
	return s, s.PID != 0 && proc.IsInGroup(s.PID, h.groups.Group(task)) && !procwatch.Find(s.PID).HasEnded()
}

// hasLost reports whether the attempt whose namespaces the container has joined is over.
func (c *container) hasLost(owner string) bool {
	if c.rec.ownerAttempt == 0 || owner == "" {
		return false
	}
	s, runs := c.h.liveState(owner)
	return !runs || s.Attempt != c.rec.ownerAttempt
}

// diedWithOwner reports whether the kernel has killed the process with the first one of its PID namespace.
func (c *container) diedWithOwner(e exitStatus) bool {
	return e.code == 128+int(syscall.SIGKILL) && c.hasLost(c.rec.pidOf)
}

// ownerHasRestarted reports whether the container runs in namespaces that their owner has left for new ones.
func (c *container) ownerHasRestarted(want *host.Task) bool {
	return c.exit != nil && c.rec.ownerAttempt > 0 && want.Namespaces.Attempt > c.rec.ownerAttempt
}
