package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/internal/layout"
)

// An emptyDir is the directory emptydirs/TASK/UID/NAME in DATA_DIR, with these entries.
const (
	emptyDirFiles = "files" // what containers mount
	emptyDirLimit = "limit" // a link whose target is the size in bytes, if it has one: making a link is atomic
)

// emptyDirsOf returns the directory that all containers of a task share.
func emptyDirsOf(p layout.Paths, t host.Task) string {
	return p.TaskEmptyDirs(cmp.Or(t.Within, t.Name), t.UID)
}

// mountEmptyDirs adds the emptyDirs of a container to its mounts. The first container of a task that uses one makes it.
func (e *env) mountEmptyDirs(made *taskMounts, t host.Task) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.EmptyDir == nil {
			continue
		}
		dir := filepath.Join(emptyDirsOf(e.paths, t), m.EmptyDir.Name)
		if err := e.makeEmptyDir(dir, m.EmptyDir.Size); err != nil {
			return fmt.Errorf("create emptyDir %s: %w", m.EmptyDir.Name, err)
		}
		made.list = append(made.list, runtimespec.Bind(filepath.Join(dir, emptyDirFiles), m.Target(), runtimespec.Access(m.ReadOnly)))
	}
	return nil
}

// makeEmptyDir makes an emptyDir unless it exists, in which case an earlier container may have chosen its mode. It appears complete.
func (e *env) makeEmptyDir(dir string, size meta.Bytes) error {
	e.makingEmptyDir.Lock()
	defer e.makingEmptyDir.Unlock()
	files := filepath.Join(dir, emptyDirFiles)
	if _, err := os.Lstat(files); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	fresh := files + ".new"
	if err := os.MkdirAll(fresh, 0o700); err != nil {
		return err
	}
	if size > 0 {
		if err := os.Symlink(strconv.FormatInt(int64(size), 10), filepath.Join(dir, emptyDirLimit)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if err := os.Chmod(fresh, 0o777); err != nil {
		return err
	}
	return os.Rename(fresh, files)
}

// watchEmptyDirs returns a channel that gets the reason to evict a task when one of its emptyDirs exceeds its size, until ctx ends.
func (w *worker) watchEmptyDirs(ctx context.Context) <-chan string {
	if w.rec.within != "" {
		return nil // the main container starts last, and watches for all
	}
	top := w.h.paths.TaskEmptyDirs(w.name, w.rec.uid)
	entries, _ := os.ReadDir(top) // most tasks have none
	exceeded := make(chan string, len(entries))
	for _, e := range entries {
		text, _ := os.Readlink(filepath.Join(top, e.Name(), emptyDirLimit))
		limit, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			continue
		}
		w.h.background.Go(func() {
			if awaitDiskUsage(ctx, []string{filepath.Join(top, e.Name(), emptyDirFiles)}, limit) > 0 {
				exceeded <- fmt.Sprintf("its emptyDir %s exceeds its size of %s", e.Name(), v1.Size(meta.Bytes(limit)))
			}
		})
	}
	return exceeded
}

// evict ends a task for good, so that a new one replaces it. A restart would lack what its init containers have put into the emptyDirs.
func (w *worker) evict(reason string) {
	w.h.emit(host.Event{Task: w.name, Warning: true, Reason: host.ReasonDiskLimit, Message: reason + "; it is stopped and replaced"})
	if w.rec.grace = min(w.rec.grace, maxDiskGrace); !w.stop() {
		return
	}
	w.rec.result, w.rec.reason, w.rec.message, w.rec.exited = host.Rejected, host.ReasonDiskLimit, reason, time.Now()
	w.leftovers = true
	w.publish(w.rec.state(w.name, host.Rejected))
}

// abandonEmptyDirs puts the emptyDirs of a container's task aside if no container of that task is left, and returns what to remove, or "".
// The caller holds makingEmptyDir, so that no new task of that name gets them meanwhile. The lock of the table is
// never held while the disk is used.
func (h *Host) abandonEmptyDirs(container string) string {
	task := v1.TaskOf(container)
	dir := filepath.Join(h.paths.EmptyDirs, task)
	if _, err := os.Lstat(dir); err != nil {
		return ""
	}
	if h.hasContainerOf(task) {
		return ""
	}
	aside := filepath.Join(h.paths.EmptyDirs, "."+task)
	if err := os.Rename(dir, aside); err != nil {
		return dir // a full disk may have no room for another name
	}
	return aside
}

func (t *table) hasContainerOf(task string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.workers {
		if v1.TaskOf(name) == task {
			return true
		}
	}
	return false
}
