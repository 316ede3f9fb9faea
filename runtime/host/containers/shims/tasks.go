package shims

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/internal/delay"
)

// Create waits while containerd is still removing an earlier task of that name, after its shim was killed.
func (s *Set) Create(ctx context.Context, r *tasks.CreateTaskRequest) (pid int, err error) {
	for tries := 1; ; tries++ {
		made, err := s.Client.TaskService().Create(ctx, r)
		if !errdefs.IsAlreadyExists(errgrpc.ToNative(err)) || tries > 10 {
			return int(made.GetPid()), err
		}
		if !delay.Sleep(ctx, delay.JitteredBackoff(tries, 20*time.Millisecond, 2*time.Second)) {
			return 0, ctx.Err()
		}
	}
}

// Status asks containerd about a task's process.
func (s *Set) Status(task string) (*tasktypes.Process, error) {
	ctx, cancel := s.cleanupContext()
	defer cancel()
	r, err := s.Client.TaskService().Get(ctx, &tasks.GetRequest{ContainerID: task})
	if err != nil {
		return nil, errgrpc.ToNative(err)
	}
	return r.Process, nil
}

// Remove removes a task by all means. unknown says that it may have a shim or process that containerd does not know.
func (s *Set) Remove(ctx context.Context, task string, unknown bool) error {
	done := s.CheckIfSlow(task)
	err := s.deleteTask(ctx, task)
	done()
	if err != nil {
		s.Log.Info("containerd cannot delete a task", "task", task, "cause", err.Error())
	}
	if err != nil || unknown || s.hasLeftovers(task) {
		if err := s.ForceRemove(task); err != nil {
			return err
		}
	}
	s.pool.leave(task)
	s.Forget(task)
	return nil
}

// deleteTask ends what still runs, and removes the task, with its shim if that has no other.
func (s *Set) deleteTask(ctx context.Context, name string) error {
	service := s.Client.TaskService()
	p, err := s.Status(name)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err == nil && p.Status != tasktypes.Status_STOPPED {
		if _, err := service.Kill(ctx, &tasks.KillRequest{ContainerID: name, Signal: uint32(syscall.SIGKILL), All: true}); err == nil {
			_, _ = service.Wait(ctx, &tasks.WaitRequest{ContainerID: name})
		}
	}
	_, err = service.Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: name})
	if err = errgrpc.ToNative(err); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	return nil
}

// Statuses returns the process of each container, or nil where there is none.
func (s *Set) Statuses(ctx context.Context, all []containers.Container) ([]*tasktypes.Process, error) {
	list, err := s.Client.TaskService().List(ctx, &tasks.ListTasksRequest{})
	if err != nil && !errdefs.IsNotFound(errgrpc.ToNative(err)) { // the namespace, before the first container
		return nil, errgrpc.ToNative(err)
	}
	listed := map[string]*tasktypes.Process{}
	for _, p := range list.GetTasks() {
		listed[p.ID] = p
	}
	procs := make([]*tasktypes.Process, len(all))
	errs := make([]error, len(all))
	var queries sync.WaitGroup
	for i, c := range all {
		// A task whose shim took more than two seconds to answer is omitted, or has no status.
		if procs[i] = listed[c.ID]; procs[i].GetStatus() == tasktypes.Status_UNKNOWN {
			queries.Go(func() { procs[i], errs[i] = s.awaitProcess(c.ID) })
		}
	}
	queries.Wait()
	return procs, cmp.Or(errs...)
}

// awaitProcess asks for the process of a task until its status is known, it is gone, or its shim counts as hung.
func (s *Set) awaitProcess(task string) (*tasktypes.Process, error) {
	deadline := time.Now().Add(HungTimeout)
	for tries := 1; ; tries++ {
		p, err := s.Status(task)
		if s.External != "" && errdefs.IsUnavailable(err) {
			return nil, err // an existing containerd is down, which says nothing about the task
		}
		answered := errdefs.IsNotFound(err) || p.GetStatus() != tasktypes.Status_UNKNOWN
		hung := time.Now().After(deadline)
		if answered || hung || !delay.Sleep(s.Ctx, delay.JitteredBackoff(tries, 50*time.Millisecond, 2*time.Second)) {
			return p, s.Ctx.Err()
		}
	}
}

// rlimitNames are in the order of the kernel's numbers.
var rlimitNames = strings.Fields("cpu fsize data stack core rss nproc nofile memlock as locks sigpending msgqueue nice rtprio rttime")

// StartError tells a task that can never run from a start that has failed.
func StartError(err error) error {
	text := errgrpc.ToNative(err).Error()
	for _, cause := range []string{
		"executable file not found", "no such file or directory", "permission denied", "is a directory", "exec format error",
	} {
		if strings.Contains(text, "exec: ") && strings.HasSuffix(text, cause) || strings.HasSuffix(text, "executable file not found in $PATH") ||
			strings.HasSuffix(text, "exec format error") && !strings.Contains(text, "start shim") { // which is ours
			_, short, _ := strings.Cut(text, "error during container init: ")
			return CommandError(cmp.Or(short, text))
		}
	}
	if err := runtimespec.SysctlError(text); err != nil {
		return err
	}
	if _, kind, found := strings.Cut(text, "error setting rlimit type "); found && strings.HasSuffix(kind, ": operation not permitted") {
		number, _ := strconv.Atoi(strings.TrimSuffix(kind, ": operation not permitted"))
		return fmt.Errorf("%w: ulimits.%s exceeds what this node can grant: warren itself has a lower limit there, or the kernel allows less (sysctl fs.nr_open)",
			ociarchive.ErrInvalid, rlimitNames[number%len(rlimitNames)])
	}
	return fmt.Errorf("start container: %s", text)
}

// CommandError is what runc says about a command that it cannot run. It has no types for that.
type CommandError string

func (e CommandError) Error() string { return ociarchive.ErrInvalid.Error() + ": " + string(e) }

func (CommandError) Unwrap() error { return ociarchive.ErrInvalid }

// ExitCode returns the code that Docker reports if the lookup of a command has failed, or else 0.
func (e CommandError) ExitCode() int {
	const notExecutable, notFound = 126, 127
	switch text := string(e); {
	case !strings.Contains(text, "exec: "):
		return 0
	case strings.Contains(text, "file not found"), strings.Contains(text, "no such file"):
		return notFound
	}
	return notExecutable
}
