package containers

import (
	"errors"
	"os"
	"time"

	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/errdefs"

	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/internal/delay"
)

// handleExit returns the event for the end of the wait for a process, or nil if the process turns out to run.
func (w *worker) handleExit(e exitStatus) lifecycle.Event {
	if w.h.ctx.Err() != nil {
		return nil
	}
	w.exit = nil
	w.endHook()
	switch {
	case e.err == nil:
		return w.explainExit(e.code, e.at)
	case !w.life.IsStopping():
		return w.handleLostShim(e.err)
	case w.h.daemon != nil: // an existing containerd may only be restarting
		_ = w.h.shims.ExplainLoss(w.name, e.err)
	}
	w.shimUnknown = w.h.shims.ForceRemove(w.name) != nil // the process must be gone before its devices and shares go
	return lifecycle.Exit{Code: lifecycle.CodeKilled, At: time.Now()}
}

// handleUnreported returns what the kernel knows about the end of the process, before that goes with its shim.
func (w *worker) handleUnreported(at time.Time) lifecycle.Event {
	if w.exit == nil {
		return nil
	}
	dying := lifecycle.Dying{IsLost: w.h.shims.WasHung(w.name)}
	if code, known := w.first.ExitCode(); known && !dying.IsLost {
		dying.Exit = new(w.explainExit(code, at))
	}
	return dying
}

// explainExit collects the evidence about the end of the process. That emits events, so it is done only once.
func (w *worker) explainExit(code int, at time.Time) lifecycle.Exit {
	e := lifecycle.Exit{Code: code, At: at}
	wasSignalled := os.Remove(w.h.paths.VolumeStop(w.name)) == nil
	switch {
	case w.isExplained || w.life.IsStopping():
		return e
	case wasSignalled: // even exit code 0 is no result of the program
		e.Lost = "stopped while the data of its volume was replaced"
	case code == 0:
		w.reportOOMKills()
	case w.newOOMKills() > 0:
		e.OOM = w.h.short.KillCause(w.life.State())
	case code == lifecycle.CodeKilled && w.hasLost(w.life.PIDOf):
		e.OwnerDied = true
	default:
		e.LeaseExpired = w.h.shares.LeaseExpired(w.name, code)
	}
	w.isExplained = true
	return w.withShortage(e)
}

// stopForVolume is signalStop for a task whose data is replaced. Its end then counts as a loss, after which it starts again.
func (h *Host) stopForVolume(name string) (time.Duration, error) {
	_ = os.WriteFile(h.paths.VolumeStop(name), nil, 0o600) // a container without that directory is being removed
	return h.signalStop(name)
}

func (w *worker) withShortage(e lifecycle.Exit) lifecycle.Exit {
	e.Eviction, e.LostProcess = w.h.short.Blame(w.life.State(), e.Code)
	w.recordLoss(e)
	return e
}

// handleLostShim finds out why containerd could not say how the process has ended. Mostly its shim is gone, and the
// process with it or about to follow: a task without a shim can be neither watched nor stopped properly.
func (w *worker) handleLostShim(cause error) lifecycle.Event {
	for tries := 1; ; tries++ {
		p, err := w.h.shims.Status(w.name)
		switch {
		case err == nil && p.Status == tasktypes.Status_STOPPED:
			return w.explainExit(int(p.ExitStatus), p.ExitedAt.AsTime())
		case errors.Is(cause, shims.ErrUnreported):
			return w.giveUp(cause)
		case err == nil && p.Status == tasktypes.Status_RUNNING:
			w.awaitExit(w.life.PID)
			return nil
		case errdefs.IsNotFound(err) || w.h.daemon != nil && tries > 5:
			return w.giveUp(cause)
		}
		// An existing containerd may be restarting.
		if !delay.Sleep(w.h.ctx, delay.JitteredBackoff(tries, 50*time.Millisecond, 2*time.Second)) {
			return nil
		}
	}
}

// giveUp kills a process whose shim is lost.
func (w *worker) giveUp(cause error) lifecycle.Exit {
	w.h.log.Info("lost a task", "task", w.name, "cause", cause.Error())
	cause = w.h.shims.ExplainLoss(w.name, cause)
	if err := w.h.shims.ForceRemove(w.name); err != nil {
		w.h.log.Error(err, "cannot clean up after a lost task", "task", w.name)
	}
	return w.withShortage(lifecycle.Exit{Code: lifecycle.CodeKilled, At: time.Now(), Lost: cause.Error()})
}
