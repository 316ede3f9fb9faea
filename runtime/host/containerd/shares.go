package containerd

import (
	"errors"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// errSuperseded ends an attempt without a report: the desired state has changed.
var errSuperseded = errors.New("is no longer needed with its previous settings")

// mountShares returns when all shares of a task are mounted. It keeps trying, and publishes why, until the desired state changes: a server that boots
// more slowly than this machine is no failure of the task.
func (h *Host) mountShares(t host.Task, w *worker) error {
	hasShare := slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Share != nil })
	hasStandby := slices.ContainsFunc(t.Volumes, func(v host.Volume) bool { return v.Standby.Node != "" })
	if t.Attempt == 0 || !hasShare && !hasStandby {
		return nil
	}
	ctx, done := w.interruptible(t)
	if ctx == nil {
		return errSuperseded
	}
	defer done()
	defer func() { w.tries = 0 }()
	for published := ""; ; w.backOff() {
		if ctx.Err() != nil {
			return errSuperseded // it may also be wanted with another password
		}
		err := h.shares.Mount(ctx, t)
		if err == nil || errors.Is(err, errInvalid) {
			return err
		}
		if len(t.Template.LAN) > 0 { // without a lease, its successor on another node may need the addresses
			err = errors.Join(err, w.detachLAN())
		}
		if !hasShare {
			w.tries = min(w.tries, 3) // asking is cheap, and a database is waiting
		}
		if err.Error() != published {
			published = err.Error()
			w.publishPulling("waits for "+published, time.Time{}, v1.ReasonUndelivered)
		}
	}
}

// adoptLease guards a process that an earlier release has started.
func (w *worker) adoptLease(want *host.Task) {
	if w.exit == nil || w.guarded == w.rec {
		return
	}
	w.guarded = w.rec
	if err := w.h.shares.GuardLease(want, w.pid, w.h.programs.Shim); err != nil {
		w.h.log.Error(err, "only its shim enforces the lease of a task", "task", w.name)
	}
}
