package containers

import "warren.io/warren/runtime/host/containers/readiness"

// A container runs on through upgrades, with what the release that started it has recorded.

// adoptLog gives the log of an adopted container its origin, which releases before 0.2.2 did not record.
func (w *worker) adoptLog() {
	if want := w.desired(); want != nil && !w.hasLogOrigin && !w.life.Started.IsZero() {
		w.setLogOrigin(want)
	}
}

// guardLease guards an adopted process, which releases before 0.2.5 started without a guard.
func (w *worker) guardLease() {
	want := w.desired()
	if want == nil || w.exit == nil || w.isGuarded {
		return
	}
	w.isGuarded = true
	if err := w.h.shares.GuardLease(want, w.life.PID, w.h.programs.Shim); err != nil {
		w.h.log.Error(err, "only its shim enforces the lease of a task", "task", w.name)
	}
}

// prober returns the probes in the labels, with defaults for the settings that they are too old to have.
func (w *worker) prober() readiness.Prober {
	r, complete := w.life, readiness.WithDefaults
	return readiness.Prober{Startup: complete(r.Startup), Readiness: complete(r.Readiness), Liveness: complete(r.Liveness),
		Started: r.Started, Adopted: w.isAdopted}
}
