package containers

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/delay"
)

const (
	// signalTimeout is how long a worker has to send the stop signal during a fault.
	signalTimeout = handlerTimeout + time.Second
	// removalTimeout is how long a worker has to remove a stopped container from a faulty disk.
	removalTimeout = 3 * time.Second
)

// forcedStop ends an unwanted container while the disk has a fault, at which its worker may fail or hang in any step.
// It needs only the kernel and the run directory. The worker stays, and cleans up when it can.
type forcedStop struct {
	uid    int64
	cancel context.CancelFunc
	done   bool // nothing of the container runs, or ever will
}

var errForcedStop = errors.New("it was stopped while the disk had a fault")

// SetDiskFault tells the host why the data directory cannot be written, or with the zero value that it can. During a
// fault, an unwanted container counts as removed once its processes have been stopped.
func (h *Host) SetDiskFault(fault v1.DiskFault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.diskFault = fault
	h.updateForcedStops()
	h.notifyAll() // ends their back-off
}

func (t *table) diskIsBroken() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return diskhealth.Broken(t.diskFault)
}

// updateForcedStops begins and cancels forced stops. The caller holds the lock.
func (h *Host) updateForcedStops() {
	if !h.ready || !h.desiredKnown {
		return
	}
	faulty := h.diskFault.Reason != ""
	for name, w := range h.workers {
		needed := faulty && w.mustEnd() && !h.foreign[name]
		if f := w.forced; f != nil {
			applies := f.uid == w.state.UID && w.mustEnd()
			if applies && (faulty || f.done) {
				continue
			}
			f.cancel()
			w.forced = nil
		}
		if needed {
			ctx, cancel := context.WithCancel(h.ctx)
			w.forced = &forcedStop{uid: w.state.UID, cancel: cancel}
			go w.forceStop(ctx, w.forced)
		}
	}
}

// isUnwanted reports whether the container of the published state has to go. The caller holds the lock.
func (w *worker) isUnwanted() bool { return w.want == nil || w.want.UID != w.state.UID }

// mustEnd reports whether that container may have no process. The caller holds the lock.
func (w *worker) mustEnd() bool { return w.isUnwanted() || w.want.Ended }

// wasForced reports whether a forced stop has ended that container. The caller holds the lock.
func (w *worker) wasForced() bool {
	return w.forced != nil && w.forced.done && w.forced.uid == w.state.UID
}

// observed returns the state for Observe, and false if the container counts as removed. The caller holds the lock.
func (w *worker) observed() (host.State, bool) {
	s := w.state
	if !w.wasForced() {
		return s, true
	}
	if !slices.Contains([]host.Phase{host.Exited, host.Failed, host.Rejected}, s.Phase) {
		s.Phase, s.PID = host.Failed, 0
		s.Reason, s.Message = host.ReasonStopped, errForcedStop.Error()
	}
	return s, !w.isUnwanted()
}

// forceStop sends the stop signal if the worker cannot, waits for the grace period, and then kills what is left.
func (w *worker) forceStop(ctx context.Context, f *forcedStop) {
	defer f.cancel()
	h := w.h
	stillNeeded := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.workers[w.name] == w && w.state.UID == f.uid
	}
	group := h.groups.Group(w.name)
	sig, grace := h.stopSettings(w.name)
	proc.AwaitEmpty(ctx, group, signalTimeout)
	pids, _ := cgroups.PIDs(group) // without them, only the kill remains
	if ctx.Err() == nil && !w.sendMissedSignal(f, sig, pids) {
		grace -= signalTimeout // it began with the worker's stop
	}
	proc.AwaitEmpty(ctx, group, grace)
	for wait := removalTimeout; delay.Sleep(ctx, wait) && stillNeeded(); {
		_ = cgroups.Kill(group) // what survives is inside a system call, and never returns to its program
		if h.shares.EndLease(w.name) != nil {
			continue // another node must not write to its shares yet
		}
		_ = w.detachLAN() // if the address stays, a successor finds that out and waits
		h.mu.Lock()
		f.done = true
		h.mu.Unlock()
		h.cfg.OnChange()
		return
	}
}

// sendMissedSignal sends the stop signal for a worker that has failed or hangs, as in a call of runc from before the
// fault was known. pids are the processes of the container. It reports whether it has sent the signal.
func (w *worker) sendMissedSignal(f *forcedStop, sig syscall.Signal, pids []int) bool {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	pid := w.state.PID
	running := w.state.UID == f.uid && slices.Contains(pids, pid)
	// Many programs take a second signal for an order to quit at once. After preStop, the worker needs no runc.
	missed := w.signalled.Load() != int64(pid) && !w.inPreStop.Load()
	if !running || !missed || !diskhealth.Broken(w.h.diskFault) {
		return false
	}
	w.signalled.Store(int64(pid))
	return syscall.Kill(pid, sig) == nil
}

// checkNotForced keeps a start that has waited for the disk from running a task that was given up meanwhile.
func (w *worker) checkNotForced() error {
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if f := w.forced; f != nil && f.uid == w.life.UID {
		return errForcedStop
	}
	return nil
}

// StopProcesses stops the tasks of a host that is not open, each with its signal and grace period. It does not use the
// data directory. The next Open finds the tasks lost, as after a reboot.
func StopProcesses(ctx context.Context, cfg Config) error {
	cfg.setDefaults()
	p, err := layout.New(cfg.DataDir, cfg.RunDir, cfg.Instance)
	if err != nil {
		return err
	}
	groups, err := cgroups.NewTree(systemd.TasksUnit(cfg.Instance, cfg.Log).Cgroup(), cfg.Instance)
	if err != nil {
		return err
	}
	names, err := groups.Tasks()
	if err != nil {
		return err
	}
	e := &env{paths: p}
	s := &shims.Set{Paths: p, Namespace: embeddedNamespace, Groups: groups, StopSettings: e.stopSettings}
	errs := make([]error, len(names))
	turns := make([]stopTurn, len(names))
	for i, name := range names {
		turns[i] = e.stopTurnOf(name)
	}
	stopInTurns(ctx, turns, func(i int) {
		if pids, _ := cgroups.PIDs(groups.Group(names[i])); len(pids) > 0 { // otherwise it has its own result
			_ = e.writeStopCause(names[i], e.copiedRecord(names[i]).Attempt, lifecycle.Dismissed) // in case this is killed
		}
		errs[i] = s.StopGroup(ctx, names[i])
	})
	return errors.Join(errs...)
}
