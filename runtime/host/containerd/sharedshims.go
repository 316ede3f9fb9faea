package containerd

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

	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/internal/sharedshim"
	"warren.io/warren/runtime/internal/osfile"
)

// sharedSocket returns the socket of a shared shim, and "" for another process.
func (p process) sharedSocket() string { return p.argument(sharedshim.Flag) }

// linkFile returns the file that connects a task with its shim.
func (s shims) linkFile(task string) string {
	return filepath.Join(s.bundles(task)[0], sharedshim.LinkFile)
}

// sharedSocketOf returns the socket of a task's shim if that is shared, and otherwise "".
func (s shims) sharedSocketOf(task string) string {
	socket := readLink(s.linkFile(task))
	if filepath.Dir(socket) != s.paths.SharedSockets {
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
func (s shims) abandon(task string) error {
	if s.sharedSocketOf(task) == "" {
		return nil
	}
	return os.RemoveAll(s.linkFile(task))
}

// leaveShared takes a killed task out of its shared shim. The other tasks go on, unless the shim hangs.
func (s shims) leaveShared(task string, shim process) error {
	if err := s.killIfHung(shim); err != nil {
		return err
	}
	return s.abandon(task)
}

// disconnect makes containerd drop an abandoned task, which it does by itself only when the shim exits.
func (s shims) disconnect(task string) {
	ctx, cancel := s.cleanupContext()
	defer cancel()
	store := s.client.ContainerService()
	if _, err := store.Get(ctx, task); errdefs.IsNotFound(err) { // containerd deletes no task without a container
		spec, _ := typeurl.MarshalAny(&specs.Spec{})
		temporary := containers.Container{ID: task, Spec: spec, Runtime: containers.RuntimeInfo{Name: "none"}}
		if _, err := store.Create(ctx, temporary); err == nil {
			defer func() { _ = store.Delete(ctx, task) }() // otherwise the next run removes it
		}
	}
	_, _ = s.client.TaskService().Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: task}) // answers "not found"
}

// prepareLoad kills the shared shims that hang, before containerd connects to them. containerd would wait for each of
// their tasks in turn and kill it. And whenever the shim exits, it would kill the tasks that have those names by then.
func (s shims) prepareLoad() {
	timeout.Set("io.containerd.timeout.shim.load", hungTimeout)
	s.reportDead()
	var checks sync.WaitGroup
	for _, p := range s.all() {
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
	s.shimPool.removeDeadSockets(s.paths.SharedSockets)
}

// reportDead reports the tasks of shared shims that have died while this node did not run. Those leave their sockets.
func (s shims) reportDead() {
	bundles, _ := os.ReadDir(s.bundles("")[0])
	for _, b := range bundles {
		socket := s.sharedSocketOf(b.Name())
		sameBoot := s.copiedLabels(b.Name())[labelBoot] == images.BootID() // the run directory may be on a disk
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
