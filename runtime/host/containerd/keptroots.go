package containerd

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/containerd/internal/roots"
)

// minFreeToKeep is the free space below which a planned stop deletes the files of all tasks. They may be what has
// filled the disk, and the node has to be able to start again.
const minFreeToKeep = 16 << 20

// leavesRootFS reports whether the files of a container stay when it is removed, for its start after a planned stop.
func (c *container) leavesRootFS() bool {
	c.h.mu.Lock()
	w := c.h.workers[c.name]
	isPlanned := w != nil && w.dismissed
	c.h.mu.Unlock()
	if !isPlanned || !c.rec.keepFiles {
		return false
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(c.h.cfg.DataDir, &disk); err != nil {
		return true
	}
	hasInodes := disk.Files == 0 || disk.Ffree > 0
	return hasInodes && disk.Bfree*uint64(disk.Bsize) >= minFreeToKeep
}

// orphanedRoots returns the root file systems without a container, except for those that a planned stop has left for
// a task that is wanted again.
func (h *Host) orphanedRoots(ctx context.Context) ([]string, error) {
	names, err := h.roots.Unused(ctx)
	select {
	case <-h.shutdown.now: // a reset
		return names, err
	default:
	}
	if h.keepLogs.Load() { // while all tasks are stopped, nobody knows which will be wanted
		return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "-0") }), err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	wanted := map[string]bool{}
	for name, w := range h.workers {
		if w.want != nil && w.want.KeepFiles {
			wanted[roots.Attempt{Container: name, UID: w.want.UID, KeepFiles: true}.OwnKey()] = true
		}
	}
	return without(names, wanted), err
}

// root identifies the root file system of the recorded attempt.
func (c *container) root() roots.Attempt {
	r := c.rec
	return roots.Attempt{Container: c.name, UID: r.uid, Number: r.attempt, KeepFiles: r.keepFiles, HasDiskLimit: r.diskLimit != 0}
}
