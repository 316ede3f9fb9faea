package containers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/moby/sys/signal"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/taskexec"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/internal/chans"
)

// PreStop implements lifecycle.Driver.
func (w *worker) PreStop() error {
	awaitHandler(w.h.ctx, w.h.shutdown.now, w.life.State(), stopSignal(w.life.Record))
	ended, command := make(chan string, 1), w.life.PreStop
	w.hookEnded = ended
	if len(command) == 0 || !w.needsSignal() {
		ended <- ""
		return nil
	}
	ctx, cancel := context.WithCancel(w.h.ctx)
	w.cancelHook = cancel
	w.inPreStop.Store(true)
	go func() {
		var output taskexec.OutputTail
		var code int
		args, err := w.h.sources.FillIn(w.name, command)
		if err == nil {
			code, err = w.h.exec.Run(ctx, w.name, host.Command{Args: args, Stdout: &output, Stderr: &output})
		}
		switch {
		case err != nil:
			ended <- "could not be run: " + err.Error()
		case code != 0:
			ended <- fmt.Sprintf("ended with exit code %d: %s", code, output.String())
		default:
			ended <- ""
		}
	}()
	return nil
}

func (w *worker) endHook() {
	w.inPreStop.Store(false)
	if w.cancelHook != nil {
		w.cancelHook()
	}
}

// needsSignal reports whether the process runs, and has not had its stop signal from sendMissedSignal.
func (w *worker) needsSignal() bool {
	return w.signalled.Load() != int64(w.life.PID) && !w.first.HasEnded()
}

// Signal implements lifecycle.Driver.
func (w *worker) Signal() error {
	w.endHook()
	if !w.needsSignal() {
		return nil
	}
	sig := stopSignal(w.life.Record)
	w.isDeaf = !handlesSignal(w.life.PID, sig)
	err := w.kill(sig)
	if err == nil {
		w.signalled.Store(int64(w.life.PID))
	}
	return err
}

// Kill implements lifecycle.Driver.
func (w *worker) Kill() error {
	hadGrace := w.life.Grace > 0 && !chans.IsClosed(w.h.shutdown.now)
	if hadGrace && !w.first.HasEnded() { // otherwise only its shim is late
		text := fmt.Sprintf("did not exit within %s of %s and was killed", w.life.Grace, w.life.StopSignal)
		if w.isDeaf {
			text += "; its first process has no handler for that signal, without which the kernel does not deliver it"
		}
		w.h.log.Info("a task was killed after its grace period", "task", w.name, "signal", w.life.StopSignal,
			"grace", w.life.Grace.String(), "handler", !w.isDeaf)
		w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonKilled, Message: text})
	}
	return w.kill(syscall.SIGKILL)
}

// Abandon implements lifecycle.Driver.
func (w *worker) Abandon() error {
	err := w.h.shims.ForceRemove(w.name)
	if err == nil {
		w.exit = nil
	}
	return err
}

func (w *worker) kill(sig syscall.Signal) error {
	if w.h.diskIsBroken() && w.hasProcess() { // runc is on that disk
		return syscall.Kill(w.life.PID, sig)
	}
	if w.h.shims.IsSilent(w.name) { // the end of the process has the shim checked
		if !w.hasProcess() {
			return nil
		}
		return syscall.Kill(w.life.PID, sig)
	}
	defer w.h.shims.CheckIfSlow(w.name)()
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	if err := w.h.signal(ctx, w.name, sig); !errdefs.IsNotFound(err) {
		return err
	}
	// It has ended, or runc's record of it is gone with the run directory.
	if w.hasProcess() {
		w.shimUnknown = true // containerd will not find the shim either
		return syscall.Kill(w.life.PID, sig)
	}
	return nil
}

// hasProcess reports whether the PID still belongs to the container.
func (w *worker) hasProcess() bool {
	pids, err := cgroups.PIDs(w.h.groups.Group(w.name))
	return err == nil && slices.Contains(pids, w.life.PID)
}

// signalStop sends a container its stop signal without its worker, and returns its grace period.
func (e *env) signalStop(name string) (time.Duration, error) {
	c, err := e.client.ContainerService().Get(e.ctx, name)
	if err != nil {
		return 0, err
	}
	r, _ := lifecycle.ReadRecord(c.Labels) // otherwise the defaults apply
	err = e.signal(e.ctx, name, stopSignal(r))
	if errdefs.IsNotFound(err) {
		err = nil
	}
	return r.Grace, err
}

// signal has the shim signal the first process of a container.
func (e *env) signal(ctx context.Context, name string, sig syscall.Signal) error {
	_, err := e.client.TaskService().Kill(ctx, &tasks.KillRequest{ContainerID: name, Signal: uint32(sig)})
	return errgrpc.ToNative(err)
}

// stopSettings returns how a container is stopped. It does not use the disk.
func (e *env) stopSettings(name string) (syscall.Signal, time.Duration) {
	r := e.copiedRecord(name)
	return stopSignal(r), r.Grace
}

func stopSignal(r lifecycle.Record) syscall.Signal {
	if sig, err := signal.ParseSignal(r.StopSignal); err == nil {
		return sig
	}
	return syscall.SIGTERM
}

// Delete implements lifecycle.Driver.
func (w *worker) Delete() error {
	return w.h.room.Retry(func() error {
		ctx, cancel := w.h.cleanupContext()
		defer cancel()
		if err := w.h.shims.Remove(ctx, w.name, w.shimUnknown); err != nil {
			return err
		}
		w.h.reserveMemory()
		if err := w.h.mounts.ReleaseOverlays(w.name); err != nil {
			return err
		}
		if err := w.h.sources.Remove(w.name); err != nil {
			return err
		}
		if w.life.KeepFiles && w.life.Reason != host.ReasonDiskLimit {
			return nil
		}
		return w.h.roots.Release(ctx, w.root())
	})
}

// Remove implements lifecycle.Driver.
func (w *worker) Remove() error {
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	if !w.leavesRootFS() {
		if err := w.h.room.Retry(func() error { return w.h.roots.Remove(ctx, w.root()) }); err != nil {
			return err
		}
	}
	err := w.h.room.Retry(func() error { return w.h.client.ContainerService().Delete(ctx, w.name) })
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove container: %w", err)
	}
	w.h.imageStore.Touch(ctx, w.life.Digest)
	// containerd leaves a bundle if its own removal was interrupted before.
	return errors.Join(w.h.shims.RemoveBundle(w.name), w.h.shims.RemoveGroup(w.name))
}
