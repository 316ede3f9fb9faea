package containers

import (
	"context"
	"os"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/logstore"
)

// ReadLogs implements host.Logs.
func (h *Host) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	return h.logs.ReadLogs(ctx, task, o, emit)
}

// ListLogs returns the logs of all containers, including the kept ones of those that were removed.
func (h *Host) ListLogs() ([]host.LogInfo, error) {
	all, err := h.logs.List()
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, l := range all {
		if w := h.workers[l.Name]; w != nil && l.Removed.IsZero() {
			all[i].Failed = w.hasFailed()
		}
	}
	return all, err
}

// hasFailed reports whether the container has failed, or does not pass its check. How it ends once it is no longer
// wanted does not count. The caller holds the lock.
func (w *worker) hasFailed() bool {
	s := &w.state
	switch s.Phase {
	case host.Stopping:
		return w.failedBeforeStop
	case host.Failed, host.Rejected:
		return true
	case host.Exited:
		return s.ExitCode != 0 || s.Reason == host.ReasonUnhealthy || s.Failures > 0
	case host.Running:
		return s.Reason == host.ReasonStarting || s.Reason == host.ReasonNotReady || s.Failures > 0
	}
	return s.Failures > 0
}

// setLogOrigin notes what the log belongs to. A start does not fail because of it: without the note, the log is still
// found by the name of its task.
func (w *worker) setLogOrigin(want *host.Task) {
	w.hasLogOrigin = true
	if err := w.h.logs.SetOrigin(w.name, want.UID, want.Origin); err != nil {
		w.h.log.Error(err, "cannot record which service or job a log belongs to", "task", w.name)
	}
}

// retireLog keeps the log of a container that is removed. If it cannot, as on a full disk, it deletes the log: that
// must not hold up the removal of a task.
func (e *env) retireLog(name string, failed bool) error {
	err := e.room.Retry(func() error { return e.logs.Keep(name, failed) })
	if err == nil {
		return nil
	}
	e.log.Error(err, "cannot keep the log of a removed task; deleting it", "task", name)
	return os.RemoveAll(e.paths.TaskLogs(name))
}

// LogStore returns the logs of the containers, also those of removed tasks.
func (h *Host) LogStore() *logstore.Store { return h.logs }
