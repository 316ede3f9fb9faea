package containerd

import (
	"errors"
	"net/netip"
	"os"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// end takes the next step for a container that is wanted only for its result and its logs. It returns false when there will be none.
func (w *worker) end(want *host.Task) bool {
	switch {
	case w.rec == nil:
		w.rec = newRecord(w.h.cfg.Cluster, *want)
	case w.exit != nil:
		w.rec.reason = host.ReasonStopped // if warren ends meanwhile, its next run must not take the exit code for a result
		if !w.h.diskIsBroken() {
			w.storeResult(nil)
		}
		w.stopFailed(host.ReasonStopped, "stopped on request")
	case w.leftovers:
		w.cleanUp()
	case w.rec.result == "":
		w.unstarted = false
		w.rec.outcome = outcome{result: host.Failed, reason: host.ReasonStopped, message: "stopped on request", exited: time.Now()}
		w.publish(w.rec.state(w.name, host.Failed))
	case w.released == w.rec:
		return w.waitForEvent()
	default:
		if err := w.release(); err != nil {
			w.h.log.Error(err, "cannot release the resources of a finished task, will try again", "task", w.name)
			w.backOff()
			return true
		}
		w.released, w.tries, w.rec.address = w.rec, 0, netip.Addr{}
		w.publish(w.rec.state(w.name, w.rec.result))
	}
	return true
}

// release gives up the address, the lease and the shares of a container whose process has ended. The last container of a task to end
// removes the emptyDirs.
func (w *worker) release() error {
	if w.h.foreign[w.name] {
		return nil
	}
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	task, last := v1.TaskOf(w.name), true
	w.h.shares.Forget(w.name)
	w.h.mu.Lock()
	for name, other := range w.h.workers {
		if p := other.state.Phase; v1.TaskOf(name) == task && (p == host.Creating || p == host.Running || p == host.Stopping) {
			last = false
		}
	}
	w.h.mu.Unlock()
	err := errors.Join(w.h.shares.EndLease(w.name), w.detachNetwork(ctx))
	if last {
		err = errors.Join(err, os.RemoveAll(w.h.paths.TaskEmptyDirs(task, w.rec.uid)))
	}
	return err
}
