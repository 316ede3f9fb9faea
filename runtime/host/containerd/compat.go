package containerd

// adoptLog gives the log of an adopted container its origin, which releases before 0.2.2 did not record.
func (w *worker) adoptLog() {
	if want := w.desired(); want != nil && !w.hasLogOrigin && !w.life.Started.IsZero() {
		w.setLogOrigin(want)
	}
}
