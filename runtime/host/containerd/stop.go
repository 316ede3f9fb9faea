package containerd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"
	"github.com/moby/sys/signal"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/internal/graceful"
	"warren.io/warren/runtime/host/containerd/internal/shims"
	"warren.io/warren/runtime/internal/delay"
)

// killTimeout is how long a process may take to end after SIGKILL before containerd is bypassed.
const killTimeout = 10 * time.Second

// handleExit records that the running process has ended.
func (w *worker) handleExit(e exitStatus) {
	if w.h.ctx.Err() != nil {
		return
	}
	w.exit, w.pid = nil, 0
	w.signalled.Store(0) // the next process may get the same PID
	if e.err != nil {
		w.handleLostShim(e.err)
		return
	}
	w.recordExit(e)
}

// recordExit stores and publishes the result of an attempt whose process has ended.
func (w *worker) recordExit(e exitStatus) {
	w.h.cfg.Devices.Release(w.name) // nothing outlives the first process, and another container of the task may wait for them
	w.rec.outcome = w.outcomeOf(e)
	w.complete()
}

// outcomeOf finds out why the process has ended.
func (w *worker) outcomeOf(e exitStatus) outcome {
	if w.kernelOutcome != nil { // the evidence is used up
		return *w.kernelOutcome
	}
	o := outcome{result: host.Exited, reason: host.ReasonExited, message: fmt.Sprintf("exit code %d", e.code), exitCode: e.code,
		started: w.rec.started, exited: e.at}
	switch {
	case w.rec.reason == host.ReasonStopped:
		o.reason = host.ReasonStopped
		return o
	case e.code == 0:
		w.reportOOMKills()
	case w.newOOMKills() > 0:
		o.oomKilled, o.reason, o.message = true, host.ReasonOOMKilled, "killed "+w.h.short.KillCause(w.runningState())
	case w.diedWithOwner(e):
		o.reason, o.message = host.ReasonNamespaceLost, "killed with "+w.rec.pidOf+", whose PID namespace it shared"
	case w.h.shares.LeaseExpired(w.name, e.code):
		o.reason, o.message = host.ReasonLost, "managers no longer confirmed that it may write"
	}
	w.blameShortage(&o)
	return o
}

// complete stores and publishes the result that the record has.
func (w *worker) complete() {
	w.unstarted, w.leftovers = false, true
	w.cancelProbes()
	w.measureExit()
	if err := w.h.shares.UnmountExclusive(w.name); err != nil { // the leader may take an ended attempt for the last one
		w.h.log.Error(err, "a task has exited, and some of its writes have not reached its file server", "task", w.name)
	}
	w.publishResult()
}

// handleLostShim finds out why containerd could not say how the process has ended. Mostly its shim is gone, and the process with it or about to
// follow: a task without a shim can be neither watched nor stopped properly.
func (w *worker) handleLostShim(cause error) {
	for tries := 1; ; tries++ {
		p, err := w.h.shims.Status(w.name)
		switch {
		case err == nil && p.Status == tasktypes.Status_STOPPED:
			w.recordExit(exitStatus{code: int(p.ExitStatus), at: p.ExitedAt.AsTime()})
			return
		case errors.Is(cause, shims.ErrUnreported):
			w.markLost(cause)
			return
		case err == nil && p.Status == tasktypes.Status_RUNNING:
			w.pid = int(p.Pid)
			w.awaitExit(w.pid)
			return
		case errdefs.IsNotFound(err) || w.h.daemon != nil && tries > 5:
			w.markLost(cause)
			return
		}
		// An existing containerd may be restarting.
		if !delay.Sleep(w.h.ctx, delay.JitteredBackoff(tries, 50*time.Millisecond, 2*time.Second)) {
			return
		}
	}
}

func (w *worker) markLost(cause error) {
	w.h.log.Info("lost a task", "task", w.name, "cause", cause.Error())
	cause = w.h.shims.ExplainLoss(w.name, cause)
	if err := w.h.shims.ForceRemove(w.name); err != nil {
		w.h.log.Error(err, "cannot clean up after a lost task", "task", w.name)
	}
	if w.kernelOutcome != nil { // it had ended before
		w.recordExit(exitStatus{})
		return
	}
	w.rec.outcome = outcome{result: host.Exited, reason: host.ReasonLost, message: cause.Error(), exitCode: 128 + int(syscall.SIGKILL),
		started: w.rec.started, exited: time.Now()}
	w.blameShortage(&w.rec.outcome)
	w.complete()
}

// stop ends the running process: preStop, the stop signal, the grace period, SIGKILL. It returns false if that failed, or the host is being closed.
func (w *worker) stop() bool {
	w.cancelProbes()
	stopping := w.runningState()
	stopping.Phase = host.Stopping
	w.publish(stopping)
	sig, err := signal.ParseSignal(w.rec.signal)
	if err != nil {
		sig = syscall.SIGTERM
	}
	graceful.AwaitHandler(w.h.ctx, w.h.shutdown.now, stopping, sig)
	deaf := !graceful.HandlesSignal(w.pid, sig)
	grace := time.NewTimer(w.rec.grace)
	defer grace.Stop()
	signalled := w.pid != 0 && w.signalled.Load() == int64(w.pid) // see sendMissedSignal
	if !signalled && !w.first.HasEnded() {
		w.inPreStop.Store(true)
		exited := w.preStop(grace)
		w.inPreStop.Store(false)
		if exited != nil {
			return w.stopped(*exited)
		}
		if w.h.ctx.Err() != nil {
			return false
		}
		if err := w.kill(sig); err != nil {
			w.h.log.Error(err, "cannot send the stop signal", "task", w.name)
		} else {
			w.signalled.Store(int64(w.pid))
		}
	}
	select {
	case e := <-w.exit:
		return w.stopped(e)
	case <-w.h.ctx.Done():
		return false
	case <-w.h.shutdown.now:
	case <-grace.C:
		w.reportKilled(deaf)
	}
	_ = w.kill(syscall.SIGKILL)
	select {
	case e := <-w.exit:
		return w.stopped(e)
	case <-w.h.ctx.Done():
		return false
	case <-time.After(killTimeout):
	}
	w.exit = nil
	if err := w.h.shims.ForceRemove(w.name); err != nil {
		w.h.log.Error(err, "cannot kill a process, will try again", "task", w.name)
		w.awaitExit(w.pid)
		return false
	}
	return true
}

func (c *container) runningState() host.State {
	s := c.rec.state(c.name, host.Running)
	s.PID = c.pid
	return s
}

func (c *container) stopped(e exitStatus) bool {
	if c.h.ctx.Err() != nil {
		return false
	}
	c.exit, c.pid = nil, 0
	c.shimUnknown = c.shimUnknown || e.err != nil
	if e.err == nil {
		c.rec.exitCode, c.rec.exited = e.code, e.at
	} else if c.h.daemon != nil { // an existing containerd may only be restarting
		_ = c.h.shims.ExplainLoss(c.name, e.err)
	}
	return true
}

// reportKilled says that a task did not end within its grace period. deaf means that its first process ignores the stop signal.
func (c *container) reportKilled(deaf bool) {
	if c.rec.grace <= 0 || c.first.HasEnded() { // its shim may be late
		return
	}
	text := fmt.Sprintf("did not exit within %s of %s and was killed", c.rec.grace, c.rec.signal)
	if deaf {
		text += "; its first process has no handler for that signal, without which the kernel does not deliver it"
	}
	c.h.log.Info("a task was killed after its grace period", "task", c.name, "signal", c.rec.signal, "grace", c.rec.grace.String(), "handler", !deaf)
	c.h.emit(host.Event{Task: c.name, Warning: true, Reason: host.ReasonKilled, Message: text})
}

func (c *container) kill(sig syscall.Signal) error {
	if c.h.diskIsBroken() && c.hasProcess() { // runc is on that disk
		return syscall.Kill(c.pid, sig)
	}
	if c.h.shims.IsSilent(c.name) { // the end of the process has the shim checked
		if !c.hasProcess() {
			return nil
		}
		return syscall.Kill(c.pid, sig)
	}
	defer c.h.shims.CheckIfSlow(c.name)()
	ctx, cancel := c.h.cleanupContext()
	defer cancel()
	if err := c.h.signal(ctx, c.name, sig); !errdefs.IsNotFound(err) {
		return err
	}
	// It has ended, or runc's record of it is gone with the run directory.
	if c.hasProcess() {
		c.shimUnknown = true // containerd will not find the shim either
		return syscall.Kill(c.pid, sig)
	}
	return nil
}

// hasProcess reports whether the PID still belongs to the container.
func (c *container) hasProcess() bool {
	pids, err := cgroups.PIDs(c.h.groups.Group(c.name))
	return err == nil && slices.Contains(pids, c.pid)
}

// stopFailed stops a task that may not go on. The next attempt is up to the caller of Set: this one has failed.
func (w *worker) stopFailed(reason, message string) {
	w.rec.exitCode, w.rec.exited = 128+int(unix.SIGKILL), time.Time{}
	if !w.stop() {
		return
	}
	if w.rec.exited.IsZero() {
		w.rec.exited = time.Now()
	}
	w.rec.result, w.rec.reason, w.rec.message = host.Exited, reason, message
	w.complete()
}

// removeAttempt removes the task of the recorded attempt, and its files unless they are kept. The container stays, since it has the result.
func (c *container) removeAttempt() error {
	ctx, cancel := c.h.cleanupContext()
	defer cancel()
	if err := c.h.shims.Remove(ctx, c.name, c.shimUnknown); err != nil {
		return err
	}
	c.h.reserveMemory()
	c.h.cfg.Devices.Release(c.name)
	if err := c.h.mounts.ReleaseOverlays(c.name); err != nil {
		return err
	}
	if err := c.h.sources.Remove(c.name); err != nil {
		return err
	}
	if c.rec.keepFiles && c.rec.reason != host.ReasonDiskLimit {
		return nil
	}
	return c.h.roots.Release(ctx, c.root())
}

// remove removes everything of a task that is not wanted any more.
func (w *worker) remove() {
	w.h.mu.Lock()
	failed := w.hasFailed()
	w.h.mu.Unlock()
	if w.exit != nil && !w.stop() {
		return
	}
	stopping := w.rec.state(w.name, host.Stopping)
	stopping.Phase = host.Stopping
	w.publish(stopping)
	if err := w.removeAll(w.leftovers, failed); err != nil {
		w.h.log.Error(err, "cannot remove a task, will try again", "task", w.name)
		stopping.Message = err.Error()
		w.publish(stopping)
		w.backOff()
		return
	}
	w.rec, w.unstarted, w.leftovers, w.shimUnknown, w.tries = nil, false, false, false, 0
}

func (c *container) removeAll(leftovers, failed bool) error {
	c.closeAPISocket()
	if c.h.foreign[c.name] {
		return nil
	}
	ctx, cancel := c.h.cleanupContext()
	defer cancel()
	if leftovers {
		if err := c.h.room.Retry(c.removeAttempt); err != nil {
			return err
		}
	}
	if !c.leavesRootFS() {
		if err := c.h.room.Retry(func() error { return c.h.roots.Remove(ctx, c.root()) }); err != nil {
			return err
		}
	}
	if err := c.h.shares.EndLease(c.name); err != nil {
		return err
	}
	err := c.h.room.Retry(func() error { return c.h.client.ContainerService().Delete(ctx, c.name) })
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container: %w", err)
	}
	c.h.imageStore.Touch(ctx, c.rec.digest)
	errs := []error{
		c.detachNetwork(ctx),
		c.h.shims.RemoveBundle(c.name), // containerd leaves one if its own removal was interrupted before
		c.h.shims.RemoveGroup(c.name),
		os.RemoveAll(c.h.paths.TaskFiles(c.name)),
	}
	if !c.h.keepLogs.Load() {
		errs = append(errs, c.h.retireLog(c.name, failed))
	}
	return errors.Join(errs...)
}
