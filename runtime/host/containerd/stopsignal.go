package containerd

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/taskexec"
)

// minGrace is what a task has left to end after its preStop has taken all of the grace period.
const minGrace = 2 * time.Second

// preStop runs the task's preStop, if it has one, for as long as its grace period lasts. If the process ends meanwhile, it returns how.
func (c *container) preStop(grace *time.Timer) *exitStatus {
	if len(c.rec.preStop) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(c.h.ctx)
	defer cancel()
	done := make(chan string, 1)
	go func() { done <- c.execPreStop(ctx) }()
	problem := ""
	select {
	case problem = <-done:
	case e := <-c.exit:
		return &e
	case <-c.h.ctx.Done():
	case <-c.h.shutdown.now:
	case <-grace.C:
		problem = fmt.Sprintf("had not exited after %s, the whole stopGracePeriod, and was killed", c.rec.grace)
		grace.Reset(minGrace)
	}
	if problem != "" && c.h.ctx.Err() == nil {
		c.h.emit(host.Event{Task: c.name, Warning: true, Reason: host.ReasonPreStop, Message: "its preStop " + problem})
	}
	return nil
}

// execPreStop returns what went wrong, or "".
func (c *container) execPreStop(ctx context.Context) string {
	var output taskexec.OutputTail
	code, err := c.h.exec.Run(ctx, c.name, host.Command{Args: c.rec.preStop, Stdout: &output, Stderr: &output})
	switch {
	case err != nil:
		return "could not be run: " + err.Error()
	case code != 0:
		return fmt.Sprintf("ended with exit code %d: %s", code, output.String())
	}
	return ""
}

// signalStop sends a container its stop signal without its worker, and returns its grace period.
func (e *env) signalStop(name string) (time.Duration, error) {
	c, err := e.client.ContainerService().Get(e.ctx, name)
	if err != nil {
		return 0, err
	}
	sig, grace := readStopSettings(c.Labels)
	err = e.signal(e.ctx, name, sig)
	if errdefs.IsNotFound(err) {
		err = nil
	}
	return grace, err
}

// signal has the shim signal the first process of a container.
func (e *env) signal(ctx context.Context, name string, sig syscall.Signal) error {
	_, err := e.client.TaskService().Kill(ctx, &tasks.KillRequest{ContainerID: name, Signal: uint32(sig)})
	return errgrpc.ToNative(err)
}
