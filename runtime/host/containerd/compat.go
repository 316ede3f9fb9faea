package containerd

import "warren.io/warren/runtime/host"

// adoptLog gives the log of an adopted container its origin, which releases before 0.2.2 did not record.
func (w *worker) adoptLog(want *host.Task) {
	if w.hasLogOrigin || w.rec == nil || want == nil {
		return
	}
	if w.rec.uid == want.UID && !w.rec.started.IsZero() {
		w.setLogOrigin(want)
	}
}
