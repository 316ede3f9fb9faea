package containers

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/internal/osfile"
)

// hostDataInterval is how often a waiting task looks for its data. No single watch covers a mount, a rename and
// parents that do not exist yet.
const hostDataInterval = 2 * time.Second

// makeFiles begins an attempt with its directories. A marker says that it has no process yet.
func (w *worker) makeFiles() error {
	w.attempt = attempt{}
	w.life.Cluster, w.life.Boot = w.h.cfg.Cluster, images.BootID()
	w.h.orphans.sweeping.RLock() // a sweep may be removing what an earlier task of this name has left
	defer w.h.orphans.sweeping.RUnlock()
	p := w.h.paths
	if err := p.Make(); err != nil { // somebody may have removed them
		return err
	}
	for _, dir := range []string{p.TaskLogs(w.name), p.TaskFiles(w.name)} {
		if err := os.MkdirAll(dir, 0o755); err != nil && !reserve.IsNoSpace(err) { // create tries again, with the reserve
			return fmt.Errorf("create directory: %w", err)
		}
	}
	if err := os.WriteFile(p.Marker(w.name), nil, 0o600); err != nil {
		return fmt.Errorf("create marker: %w", err)
	}
	return osfile.Remove(w.h.stopFile(w.name))
}

func (w *worker) removeFiles() error {
	w.h.mu.Lock()
	failed := w.hasFailed()
	w.h.mu.Unlock()
	err := os.RemoveAll(w.h.paths.TaskFiles(w.name))
	if w.h.keepLogs.Load() {
		return err
	}
	return errors.Join(err, w.h.retireLog(w.name, failed))
}

func (w *worker) findHostData() error {
	if problem := w.h.hostPaths.Missing(*w.life.Task); problem != "" {
		return lifecycle.Wait{Retry: hostDataInterval, Phase: host.Pulling, Reason: v1.ReasonHostDataMissing, Message: problem}
	}
	return nil
}

// releaseEmptyDirs removes those of a task whose containers have all ended, and stay for their results. Otherwise they
// go with its last worker.
func (w *worker) releaseEmptyDirs() error {
	task, isUsed := v1.TaskOf(w.name), false
	w.h.mu.Lock()
	for name, other := range w.h.workers {
		mayRun := slices.Contains([]host.Phase{host.Creating, host.Running, host.Stopping}, other.state.Phase)
		isUsed = isUsed || mayRun && v1.TaskOf(name) == task
	}
	w.h.mu.Unlock()
	if isUsed {
		return nil
	}
	return os.RemoveAll(w.h.paths.TaskEmptyDirs(task, w.life.UID))
}
