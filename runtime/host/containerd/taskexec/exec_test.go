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

// slowContainer times out a number of times, and then returns err.
type slowContainer struct {
	client.Container
	timeouts int
	err      error
}

func (c *slowContainer) Task(context.Context, cio.Attach) (client.Task, error) {
	if c.timeouts > 0 {
		c.timeouts--
		return nil, context.DeadlineExceeded
	}
	return nil, c.err
}

func TestSlowShimIsNoEndedTask(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if _, err := loadTask(ctx, &slowContainer{timeouts: 2}); err != nil {
		t.Errorf("a shim that answers late: %v", err)
	}
	if _, err := loadTask(ctx, &slowContainer{timeouts: 1, err: errdefs.ErrNotFound}); !errors.Is(err, host.ErrNotRunning) {
		t.Errorf("a task that has ended: %v, want %v", err, host.ErrNotRunning)
	}
	cancel()
	if _, err := loadTask(ctx, &slowContainer{timeouts: 1}); err == nil || errors.Is(err, host.ErrNotRunning) {
		t.Errorf("a shim that never answers: %v, want an error about the shim", err)
	}
}
