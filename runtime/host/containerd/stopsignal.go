package containerd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/runtimespec"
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

// handlerTimeout is how long a new process may take to say what it does on its stop signal.
const handlerTimeout = time.Second

// awaitHandler waits until a task that was started a moment ago has said what it does on a signal. The kernel delivers to the first process of a
// container only signals that it has a handler for, so an earlier one would be lost, and with it the grace period.
func (h *Host) awaitHandler(ctx context.Context, s host.State, sig syscall.Signal) {
	tick := time.NewTicker(2 * time.Millisecond) // there is no event for a new handler
	defer tick.Stop()
	for time.Since(s.StartedAt).Abs() < handlerTimeout && !handlesSignal(s.PID, sig) {
		select {
		case <-tick.C:
		case <-h.shutdown.now:
			return
		case <-ctx.Done():
			return
		}
	}
}

// handlesSignal reports whether a process handles or ignores a signal, or has ended. The handlers of runc, before it becomes the task's program, do not
// count.
func handlesSignal(pid int, sig syscall.Signal) bool {
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return true
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if runtimespec.IsInit(exe) { // init blocks all signals, and takes them one by one
		return err != nil || inSignalMasks(string(status), sig, "SigBlk")
	}
	return err != nil || !strings.Contains(exe, "runc") && inSignalMasks(string(status), sig, "SigIgn", "SigCgt")
}

// inSignalMasks reports whether a signal is in any of these masks of /proc/PID/status.
func inSignalMasks(status string, sig syscall.Signal, masks ...string) bool {
	for line := range strings.Lines(status) {
		name, mask, _ := strings.Cut(line, ":")
		if !slices.Contains(masks, name) {
			continue
		}
		bits, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
		if err == nil && bits&(1<<(sig-1)) != 0 {
			return true
		}
	}
	return false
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
