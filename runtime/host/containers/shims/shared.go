package shims

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/timeout"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/internal/osfile"
)

// sharedSocket returns the socket of a shared shim, and "" for another process.
func (p Process) sharedSocket() string { return p.argument(layout.SharedShimFlag) }

// linkFile returns the file that connects a task with its shim.
func (s *Set) linkFile(task string) string {
	return filepath.Join(s.Bundles(task)[0], layout.SharedShimLink)
}

// SharedSocketOf returns the socket of a task's shim if that is shared, and otherwise "".
func (s *Set) SharedSocketOf(task string) string {
	socket := readLink(s.linkFile(task))
	if filepath.Dir(socket) != s.Paths.SharedSockets {
		return ""
	}
	return socket
}

// readLink returns the socket that a link file names, or "".
func readLink(file string) string {
	var link struct{ Address string }
	if osfile.ReadJSON(file, &link) != nil {
		return ""
	}
	return strings.TrimPrefix(link.Address, "unix://")
}

// abandon does to one task of a shared shim what the death of the shim would do: nobody learns how it ends.
func (s *Set) abandon(task string) error {
	if s.SharedSocketOf(task) == "" {
		return nil
	}
	return os.RemoveAll(s.linkFile(task))
}

// leaveShared takes a killed task out of its shared shim. The other tasks go on, unless the shim hangs.
func (s *Set) leaveShared(task string, shim Process) error {
	if err := s.KillIfHung(shim); err != nil {
		return err
	}
	return s.abandon(task)
}

// disconnect makes containerd drop an abandoned task, which it does by itself only when the shim exits.
func (s *Set) disconnect(task string) {
	ctx, cancel := s.cleanupContext()
	defer cancel()
	store := s.Client.ContainerService()
	if _, err := store.Get(ctx, task); errdefs.IsNotFound(err) { // containerd deletes no task without a container
		spec, _ := typeurl.MarshalAny(&specs.Spec{})
		temporary := containers.Container{ID: task, Spec: spec, Runtime: containers.RuntimeInfo{Name: "none"}}
		if _, err := store.Create(ctx, temporary); err == nil {
			defer func() { _ = store.Delete(ctx, task) }() // otherwise the next run removes it
		}
	}
	_, _ = s.Client.TaskService().Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: task}) // answers "not found"
}

// PrepareLoad kills the shared shims that hang, before containerd connects to them. containerd would wait for each of
// their tasks in turn and kill it. And whenever the shim exits, it would kill the tasks that have those names by then.
func (s *Set) PrepareLoad() {
	timeout.Set("io.containerd.timeout.shim.load", HungTimeout)
	s.reportDead()
	var checks sync.WaitGroup
	for _, p := range s.All() {
		checks.Go(func() {
			if p.sharedSocket() == "" {
				return
			}
			if silent, _ := s.probe(p); silent {
				s.killHung(p)
			}
		})
	}
	checks.Wait()
	s.pool.removeDeadSockets(s.Paths.SharedSockets)
}

// reportDead reports the tasks of shared shims that have died while this node did not run. Those leave their sockets.
func (s *Set) reportDead() {
	bundles, _ := os.ReadDir(s.Bundles("")[0])
	for _, b := range bundles {
		socket := s.SharedSocketOf(b.Name())
		sameBoot := s.IsOfThisBoot(b.Name()) // the run directory may be on a disk
		if socket != "" && sameBoot && isDeadSocket(socket) {
			s.reportLost(b.Name(), errShimDied)
		}
	}
}

// isDeadSocket reports whether a socket exists at which nobody listens.
func isDeadSocket(socket string) bool {
	conn, err := net.Dial("unix", socket)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
