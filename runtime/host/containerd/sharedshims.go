package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	taskapi "github.com/containerd/containerd/api/runtime/task/v3"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/timeout"
	"github.com/containerd/errdefs"
	"github.com/containerd/ttrpc"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host/containerd/internal/sharedshim"
	"warren.io/warren/runtime/internal/osfile"
)

// hungTimeout is how long a shim may take to answer before its tasks are given up.
const hungTimeout = 20 * time.Second

// sharedSocket returns the socket of a shared shim, and "" for another process.
func (p process) sharedSocket() string { return p.argument(sharedshim.Flag) }

// linkFile returns the file that connects a task with its shim.
func (s shims) linkFile(task string) string {
	return filepath.Join(s.paths.bundles(s.namespace, task)[0], sharedshim.LinkFile)
}

// sharedSocketOf returns the socket of a task's shim if that is shared, and otherwise "".
func (s shims) sharedSocketOf(task string) string {
	var link struct{ Address string }
	if osfile.ReadJSON(s.linkFile(task), &link) != nil {
		return ""
	}
	socket := strings.TrimPrefix(link.Address, "unix://")
	if filepath.Dir(socket) != s.paths.sharedSockets {
		return ""
	}
	return socket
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
	if shim.hangs() {
		if isBlockedInKernel(shim.pid) { // a kill would not help, and its tasks could not start again
			return fmt.Errorf("shim %d is blocked, probably on a disk", shim.pid)
		}
		s.killHung(shim)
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
	var checks sync.WaitGroup
	for _, p := range s.all() {
		checks.Go(func() {
			if p.sharedSocket() != "" && p.hangs() {
				s.killHung(p)
			}
		})
	}
	checks.Wait()
	s.shimPool.removeDeadSockets(s.paths.sharedSockets)
}

func (s shims) killHung(shim process) {
	s.log.Info("killing a shim that does not answer; its tasks are lost", "pid", shim.pid)
	_ = syscall.Kill(shim.pid, syscall.SIGKILL)
}

// hangs reports whether a shared shim does not answer. It asks twice, since it may be this process that was held up.
func (p process) hangs() bool {
	for range 2 {
		if err := pingShim(p.sharedSocket(), hungTimeout/2); !errors.Is(err, context.DeadlineExceeded) {
			return false
		}
	}
	return true
}

// pingShim sends a shim a request that needs neither runc nor the disk.
func pingShim(socket string, limit time.Duration) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err = taskapi.NewTTRPCTaskClient(client).Connect(ctx, &taskapi.ConnectRequest{})
	return err
}

// isBlockedInKernel reports whether a thread of a process is in an uninterruptible wait.
func isBlockedInKernel(pid int) bool {
	threads, _ := procfs.AllThreads(pid)
	return slices.ContainsFunc(threads, func(t procfs.Proc) bool {
		stat, err := t.Stat()
		return err == nil && stat.State == "D"
	})
}
