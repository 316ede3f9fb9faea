package containers

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"

	"warren.io/warren/runtime/host/containers/readiness"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/containers/taskexec"
	"warren.io/warren/runtime/host/machine/proc"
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

// supervision is what the shim and the kernel tell about the first process of a container.
type supervision struct {
	exit        <-chan exitStatus // nil if none runs
	first       proc.Process
	unreported  <-chan time.Time // gets the time at which it has ended, if the shim is late with that
	isExplained bool             // the lifecycle has what the kernel knew about its end
	// shimUnknown is set if there may be a shim that containerd does not know, or a process without a shim.
	shimUnknown      bool
	reportedOOMKills int
	oomReport        <-chan time.Time // when to report further kills, if the task goes on
	hookEnded        <-chan string    // gets what went wrong with its preStop, or ""
	isDeaf           bool             // it had no handler for its stop signal
	cancelHook       context.CancelFunc
}

// awaitExit makes exit receive how a process ends. Until then, the kernel is asked for signs that the shim hangs.
func (w *worker) awaitExit(pid int) {
	exit, unreported, first := make(chan exitStatus, 1), make(chan time.Time, 1), proc.Find(pid)
	w.exit, w.first, w.unreported = exit, first, unreported
	h, name := w.h, w.name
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
	w.checkEnded = func() {
		if first.HasEnded() {
			ended()
		}
	}
	h.mu.Unlock()
	go proc.OpenOutput(pid, proc.Stat(pid).PPID).Watch(running, outputInterval, func() { h.suspectShim(name) })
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
func (h *Host) demandReport(ctx context.Context, task string, first proc.Process) {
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

// probeCommand returns a function that runs the command of a probe. The shim passes on its answer, so a timeout says
// nothing about the task if the shim is silent, too.
func (h *Host) probeCommand(life context.Context, task string) func(context.Context, []string) (int, string, error) {
	prober := h.exec.NewProber(life, task)
	return func(ctx context.Context, command []string) (int, string, error) {
		command, err := h.sources.FillIn(task, command)
		if err != nil {
			return 0, "", err
		}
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
