package containerd

import (
	"path"
	"slices"

	"warren.io/warren/runtime/host"
)

// rememberDisks records the disks of host paths that a task has opened before it was allowed to create them, as under release 0.2. Its
// next start may be after a reboot without the disk. Nobody waits for that, since a disk on a server may never answer.
func (e *env) rememberDisks(old, t *host.Task) {
	if t == nil || len(t.CreateHostPaths) == 0 || old != nil && slices.Equal(old.CreateHostPaths, t.CreateHostPaths) {
		return
	}
	go func() {
		for _, name := range t.CreateHostPaths {
			if f, err := e.openHostPath(name); err == nil {
				_ = f.Close()
				e.rememberDisk(path.Clean(name))
			}
		}
	}()
}

// adoptLog gives the log of an adopted container its origin, which releases before 0.2.2 did not record.
func (w *worker) adoptLog(want *host.Task) {
	if w.hasLogOrigin || w.rec == nil || want == nil {
		return
	}
	if w.rec.uid == want.UID && !w.rec.started.IsZero() {
		w.setLogOrigin(want)
	}
}
