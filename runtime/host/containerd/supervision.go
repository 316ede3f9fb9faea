package containerd

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/procwatch"
	"warren.io/warren/runtime/host/containerd/internal/shims"
	"warren.io/warren/runtime/host/containerd/readiness"
	"warren.io/warren/runtime/host/containerd/taskexec"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/delay"
)

// outputInterval is how long a task may wait at a full pipe before its shim is checked.
const outputInterval = 10 * time.Second

// exitStatus is how a process has ended. err is set if its shim has not said that.
type exitStatus struct {
	code int
	at   time.Time
	err  error
}

// supervision is what the kernel tells about the first process of a container, whatever its shim does.
type supervision struct {
	first         procwatch.Process
	unreported    <-chan time.Time // gets the time at which it has ended, if the shim is late with that
	kernelOutcome *outcome         // nil unless the shim was late
}

// awaitExit makes exit receive how a process ends. Until then, the kernel is asked for signs that the shim hangs.
func (c *container) awaitExit(pid int) {
	exit, unreported, first := make(chan exitStatus, 1), make(chan time.Time, 1), procwatch.Find(pid)
	c.exit, c.first, c.unreported = exit, first, unreported
	h, name := c.h, c.name
	waiting, giveUp := context.WithCancelCause(h.ctx)
	go func() {
		defer giveUp(nil)
		r, err := h.client.TaskService().Wait(waiting, &tasks.WaitRequest{ContainerID: name})
		if err != nil {
			exit <- exitStatus{err: cmp.Or(context.Cause(waiting), errgrpc.ToNative(err))}
			return
		}
		exit <- exitStatus{code: int(r.ExitStatus), at: r.ExitedAt.AsTime()}
	}()

	running, ended := context.WithCancel(waiting)
	h.mu.Lock()
	h.workers[name].checkEnded = func() {
		if first.HasEnded() {
			ended()
		}
	}
	h.mu.Unlock()
	go procwatch.OpenOutput(pid, proc.Stat(pid).PPID).Watch(running, outputInterval, func() { h.suspectShim(name) })
	go func() {
		first.Wait(running)
		ended()
		if at := time.Now(); delay.Sleep(waiting, taskexec.ReportTimeout) {
			unreported <- at
			h.demandReport(waiting, name, first)
			giveUp(shims.ErrUnreported)
		}
	}()
}

// demandReport checks the shim of a task whose process has ended, until ctx ends with the report. It returns earlier if
// the shim keeps answering other requests, so that no disk is to blame.
func (h *Host) demandReport(ctx context.Context, task string, first procwatch.Process) {
	const pause = 5 * time.Second
	for due := time.Now().Add(shims.HungTimeout); ctx.Err() == nil && time.Now().Before(due); {
		delayed := h.shims.Check(task) || h.diskIsBroken() || !first.IsDead()
		if delayed {
			due = time.Now().Add(shims.HungTimeout)
		}
		delay.Sleep(ctx, pause)
	}
}

// suspectShim has the shim of a container checked, after a sign that it may hang. It does not wait for that.
func (h *Host) suspectShim(task string) {
	h.mu.Lock()
	w := h.workers[task]
	if w == nil || w.checkEnded == nil {
		h.mu.Unlock()
		return
	}
	checkEnded := w.checkEnded
	h.mu.Unlock()
	checkEnded()
	go h.shims.Check(task)
}

// handleUnreported publishes that the process has ended, and keeps what the kernel knows about that until the shim is
// killed. The result has to wait: the next attempt cannot start yet, and the log may lack its last lines.
func (w *worker) handleUnreported(at time.Time) {
	if w.exit == nil {
		return
	}
	w.cancelProbes()
	w.probeFailed, w.diskFull = nil, nil
	s := w.rec.state(w.name, host.Stopping)
	s.Reason, s.Message = host.ReasonExited, "its process has ended, and the node waits for its shim"
	if code, known := w.first.ExitCode(); w.h.shims.WasHung(w.name) {
		s.Reason = host.ReasonLost
	} else if known {
		o := w.outcomeOf(exitStatus{code: code, at: at})
		w.kernelOutcome, s.Reason = &o, o.reason
	}
	w.publish(s)
}

// probeCommand returns a function that runs the command of a probe. The shim passes on its answer, so a timeout says
// nothing about the task if the shim is silent, too.
func (h *Host) probeCommand(life context.Context, task string) func(context.Context, []string) (int, string, error) {
	prober := h.exec.NewProber(life, task)
	return func(ctx context.Context, command []string) (int, string, error) {
		silent := make(chan bool, 1)
		inTime := context.AfterFunc(ctx, func() { // Run may return only when the shim is back
			isSilent := life.Err() == nil && h.shims.IsSilent(task)
			if isSilent {
				h.suspectShim(task)
			}
			silent <- isSilent
		})
		code, output, err := prober.Run(ctx, command)
		if !inTime() && err != nil && <-silent {
			err = readiness.ErrUnsure
		}
		return code, output, err
	}
}
