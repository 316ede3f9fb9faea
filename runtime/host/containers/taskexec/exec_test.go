package taskexec

import (
	"context"
	"errors"
	"testing"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"

	"warren.io/warren/runtime/host"
)

type taskWithPID struct {
	client.Task
	pid uint32
}

func (t taskWithPID) Pid() uint32 { return t.pid }

// slowContainer times out and returns an empty state a number of times each, and then returns a task and err.
type slowContainer struct {
	client.Container
	timeouts int
	empty    int
	err      error
}

func (c *slowContainer) Task(context.Context, cio.Attach) (client.Task, error) {
	if c.timeouts > 0 {
		c.timeouts--
		return nil, context.DeadlineExceeded
	}
	if c.empty > 0 {
		c.empty--
		return taskWithPID{}, nil
	}
	return taskWithPID{pid: 7}, c.err
}

func TestSlowShimIsNoEndedTask(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if task, err := loadTask(ctx, &slowContainer{timeouts: 2, empty: 1}); err != nil || task.Pid() != 7 {
		t.Errorf("a shim that answers late: %v, %v; want PID 7", task, err)
	}
	if _, err := loadTask(ctx, &slowContainer{timeouts: 1, err: errdefs.ErrNotFound}); !errors.Is(err, host.ErrNotRunning) {
		t.Errorf("a task that has ended: %v, want %v", err, host.ErrNotRunning)
	}
	cancel()
	if _, err := loadTask(ctx, &slowContainer{timeouts: 1}); err == nil || errors.Is(err, host.ErrNotRunning) {
		t.Errorf("a shim that never answers: %v, want an error about the shim", err)
	}
}
