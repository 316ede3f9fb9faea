package containerd

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// hostDataInterval is how often a waiting task looks for its data. No single watch covers a mount, a rename and
// parents that do not exist yet.
const hostDataInterval = 2 * time.Second

// awaitHostData reports whether the host paths of a task have their data. If not, it says so, and returns when it is
// time to look again.
func (w *worker) awaitHostData(want host.Task) bool {
	problem := w.h.hostPaths.Missing(want)
	if problem == "" {
		return true
	}
	w.publishPulling(problem, time.Time{}, v1.ReasonHostDataMissing)
	ctx, done := w.interruptible(want)
	if ctx == nil {
		return false
	}
	defer done()
	for delay.Sleep(ctx, hostDataInterval) {
		if w.h.hostPaths.Missing(want) != problem {
			break
		}
	}
	return false
}
