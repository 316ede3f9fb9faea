package containers

import (
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// adoptUpdateLock takes or releases the update lock of a running process.
func (w *worker) adoptUpdateLock() {
	want := w.desired()
	if want == nil || want.Template.UpdateLock == nil || w.exit == nil {
		return
	}
	if w.updateLock.Load() == nil {
		dir, err := w.h.exec.OpenFile(w.life.State(), path.Dir(v1.UpdateLockPath), unix.O_DIRECTORY)
		if err != nil { // it has just ended
			w.h.log.V(1).Info("cannot open the update lock", "task", w.name, "error", err.Error())
			return
		}
		w.updateLock.Store(newUpdateLock(dir, func() {
			chans.Notify(w.h.locksChanged)
			w.h.cfg.OnChange()
		}))
	}
	claim := noClaim
	if want.TakeUpdateLock {
		claim = takeLock
	}
	w.updateLock.Load().Set(byLeader, claim)
}

func (w *worker) closeUpdateLock() error {
	if lock := w.updateLock.Swap(nil); lock != nil {
		lock.Close()
	}
	return nil
}

func (w *worker) updateLockState() v1.LockState {
	if lock := w.updateLock.Load(); lock != nil {
		return lock.State()
	}
	return ""
}

// KnowsUpdateLocks reports whether this process has learned which of the running tasks have an update lock.
func (t *table) KnowsUpdateLocks() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ready && t.desiredKnown
}

// HasUpdateLocks reports whether a running task has an update lock.
func (t *table) HasUpdateLocks() bool {
	return len(t.updateLocks(func(*worker) bool { return true })) > 0
}

// TakeUpdateLocks takes the update locks of all ready tasks for a reboot, or returns the tasks that hold theirs. Those
// whose timeout is shorter than the time that the reboot has waited do not count.
func (t *table) TakeUpdateLocks(waited time.Duration) (holders []string) {
	return takeAllLocks(byReboot, t.updateLocks(func(w *worker) bool { return w.lockCounts(waited) }))
}

// lockCounts reports whether the update lock of a task still defers a stop that has waited for some time.
func (w *worker) lockCounts(waited time.Duration) bool {
	if w.want == nil || w.want.Template.UpdateLock == nil {
		return false
	}
	isReady := w.state.Reason == "" || w.state.Reason == host.ReasonUnchecked
	return isReady && waited < time.Duration(*w.want.Template.UpdateLock.Timeout)
}

// restoreLocks implements volumeLocks.
type restoreLocks struct{ *table }

// TakeLocksOf implements volumeLocks.
func (t restoreLocks) TakeLocksOf(tasks []string, waited time.Duration) (holders []string) {
	counts := func(w *worker) bool { return slices.Contains(tasks, w.name) && w.lockCounts(waited) }
	return takeAllLocks(byRestore, t.updateLocks(counts))
}

// ReleaseLocksOf implements volumeLocks.
func (t restoreLocks) ReleaseLocksOf(tasks []string) {
	for _, lock := range t.updateLocks(func(w *worker) bool { return slices.Contains(tasks, w.name) }) {
		if lock != nil {
			lock.Set(byRestore, noClaim)
		}
	}
}

// ReleaseUpdateLocks undoes TakeUpdateLocks.
func (t *table) ReleaseUpdateLocks() {
	for _, lock := range t.updateLocks(func(*worker) bool { return true }) {
		if lock != nil {
			lock.Set(byReboot, noClaim)
		}
	}
}

// UpdateLocksChanged gets an element when a lock has changed that something waits for.
func (t *table) UpdateLocksChanged() <-chan struct{} { return t.locksChanged }

// updateLocks returns the locks of running tasks. One that is not open, as while warren starts or stops, is nil.
func (t *table) updateLocks(counts func(*worker) bool) map[string]*updateLock {
	t.mu.Lock()
	defer t.mu.Unlock()
	locks := map[string]*updateLock{}
	for name, w := range t.workers {
		hasOne := w.want != nil && w.want.Template.UpdateLock != nil && w.state.Phase == host.Running
		if lock := w.updateLock.Load(); (lock != nil || hasOne) && counts(w) {
			locks[name] = lock
		}
	}
	return locks
}
