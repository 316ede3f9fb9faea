package containerd

import "warren.io/warren/runtime/host"

// adoptLog gives the log of an adopted container its origin, which releases before 0.2.2 did not record.
func (w *worker) adoptLog() {
	if want := w.desired(); want != nil && !w.hasLogOrigin && !w.life.Started.IsZero() {
		w.setLogOrigin(want)
	}
}

// labelStop marks the stops that release 0.2.4 knows, so that it does not take their exit codes for results.
func (w *worker) labelStop() error {
	r := w.life.Record
	isKnown := r.Reason == host.ReasonStopped || r.Reason == host.ReasonRenumbered
	if !isKnown || w.h.diskIsBroken() {
		return nil
	}
	r.Reason, r.Message = host.ReasonStopped, ""
	return w.storeLabels(r)
}
