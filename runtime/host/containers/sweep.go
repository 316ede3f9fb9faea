package containers

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// orphans is what no task owns: left by a kill at the wrong moment, a power cut or a failed removal.
type orphans struct {
	sweeping sync.RWMutex // held for writing while orphans are removed, and for reading while a container is made
	once     sync.Once    // for containerd's own
	retries  int          // guarded by sweeping
}

// sweep removes orphans.
func (h *Host) sweep() {
	h.mu.Lock()
	early := !h.ready || !h.desiredKnown // when nothing is known to be an orphan
	h.mu.Unlock()
	if early || h.ctx.Err() != nil {
		return
	}
	defer h.imageStore.TriggerGC() // it is known now what tasks need
	h.orphans.sweeping.Lock()
	defer h.orphans.sweeping.Unlock()
	ctx, cancel := h.cleanupContext()
	defer cancel()
	var removed []string
	var errs []error
	for _, kind := range h.orphanKinds() {
		names, err := kind.list(ctx)
		errs = append(errs, err)
		for _, name := range names {
			if h.owned(kind.owner(name)) {
				continue
			}
			if err := kind.remove(ctx, name); err != nil {
				errs = append(errs, err)
				continue
			}
			removed = append(removed, kind.name+" "+name)
		}
	}
	if h.daemon != nil { // an existing containerd was not killed with this process
		h.orphans.once.Do(func() { errs = append(errs, h.daemon.CollectOrphans(ctx)) })
	}
	if len(removed) > 0 {
		h.log.Info("removed leftovers that no task owned", "count", len(removed), "what", removed)
	}
	err := errors.Join(errs...)
	if err != nil {
		h.log.Error(err, "cannot remove everything that no task owns")
	}
	if errors.Is(err, leases.ErrUnflushed) { // a share is still being unmounted, and its lease has to go after it
		h.orphans.retries++
		pause := delay.Backoff(h.orphans.retries, 200*time.Millisecond, 30*time.Second)
		h.background.Go(func() {
			if delay.Sleep(h.ctx, pause) {
				h.sweep()
			}
		})
	}
}

// orphanKind is a kind of thing that a task has on the machine. If owner returns "", all that list returns are orphans.
type orphanKind struct {
	name   string
	list   func(context.Context) ([]string, error)
	owner  func(name string) (task string)
	remove func(ctx context.Context, name string) error
}

// orphanKinds are in the order of removal: processes first.
func (h *Host) orphanKinds() []orphanKind {
	sameName := func(name string) string { return name }
	nobody := func(string) string { return "" }
	plain := func(remove func(string) error) func(context.Context, string) error {
		return func(_ context.Context, name string) error { return remove(name) }
	}
	bundles := append(h.shims.Bundles(""), h.shims.RuncState(""))
	return []orphanKind{
		{"shim", func(context.Context) (tasks []string, err error) {
			for _, p := range h.shims.Running() {
				tasks = append(tasks, p.Task)
			}
			return tasks, nil
		}, sameName, plain(h.shims.ForceRemove)},
		{"cgroup", func(context.Context) ([]string, error) { return h.groups.Tasks() }, sameName, plain(func(task string) error {
			return errors.Join(cgroups.Kill(h.groups.Group(task)), h.groups.Remove(task))
		})},
		// containerd puts a dot before the name of a bundle while it removes it.
		{"bundle", listDir(bundles...), func(name string) string { return strings.TrimPrefix(name, ".") }, plain(h.shims.RemoveBundle)},
		{"socket", h.listSockets, nobody, removeIn(h.paths.ShimSockets)},
		{"root file system", h.orphanedRoots, nobody, h.roots.RemoveSnapshot},
		{"network", h.cfg.Network.List, func(n string) string { return cmp.Or(h.networkUser(n), n) }, h.cfg.Network.Detach},
		{"files", listDir(h.paths.Tasks), sameName, plain(h.releaseOrphan)},
		{"emptyDirs", listDir(h.paths.EmptyDirs), sameName, removeIn(h.paths.EmptyDirs)},
		{"overlays", listDir(h.mounts.Overlays().TasksDir()), sameName, plain(h.mounts.ReleaseOverlays)},
		{"secrets", listDir(h.paths.Secrets), sameName, plain(h.sources.Remove)},
		{"log", func(context.Context) ([]string, error) {
			if h.keepLogs.Load() {
				return nil, nil
			}
			return h.logs.Current()
		}, sameName, plain(func(name string) error { return h.retireLog(name, false) })},
		{"programs", h.unusedPrograms, nobody, func(ctx context.Context, version string) error {
			return errors.Join(removeIn(h.paths.BinCopies)(ctx, version), removeIn(h.paths.Bin)(ctx, version))
		}},
	}
}

// releaseOrphan releases what a killed run had acquired for a container that it never made.
func (h *Host) releaseOrphan(name string) error {
	w := &worker{h: h, name: name, life: &lifecycle.Container{Name: name}}
	for _, a := range lifecycle.OrphanPlan {
		if err := resources.Perform(a, w); err != nil {
			return err
		}
	}
	return nil
}

// listSockets returns the sockets of shims of which there is no task. A socket is named after its task, and that of the next attempt is in the same
// place, so those that killed shims have left of a task that is there stay.
func (h *Host) listSockets(ctx context.Context) (orphans []string, err error) {
	names, err := listDir(h.paths.ShimSockets)(ctx)
	if err != nil || h.daemon == nil {
		return nil, err
	}
	owned := map[string]bool{}
	h.mu.Lock()
	for name := range h.workers {
		owned[filepath.Base(h.shims.Socket(name))] = true
	}
	for name := range h.foreign {
		owned[filepath.Base(h.shims.Socket(name))] = true
	}
	h.mu.Unlock()
	return without(names, owned), nil
}

// unusedPrograms returns the directories of other versions of shim and runc from which nothing runs.
func (h *Host) unusedPrograms(ctx context.Context) ([]string, error) {
	names, err := listDir(h.paths.Bin)(ctx)
	used := map[string]bool{filepath.Base(h.programs.Dir): true}
	for _, p := range shims.Processes() {
		if rest, ok := strings.CutPrefix(p.Exe, h.paths.Bin+"/"); ok {
			used[strings.Split(rest, "/")[0]] = true
		}
	}
	return without(names, used), err
}

func without(names []string, drop map[string]bool) (rest []string) {
	for _, n := range names {
		if !drop[n] {
			rest = append(rest, n)
		}
	}
	return rest
}

func listDir(dirs ...string) func(context.Context) ([]string, error) {
	return func(context.Context) (names []string, err error) {
		for _, dir := range dirs {
			entries, err := os.ReadDir(dir)
			if osfile.IgnoreMissing(err) != nil && !errors.Is(err, syscall.ENOTDIR) {
				return nil, err
			}
			for _, e := range entries {
				names = append(names, e.Name())
			}
		}
		return names, nil
	}
}

func removeIn(dir string) func(context.Context, string) error {
	return func(_ context.Context, name string) error { return os.RemoveAll(filepath.Join(dir, name)) }
}

// minFreeToKeep is the free space below which a planned stop deletes the files of all tasks. They may be what has
// filled the disk, and the node has to be able to start again.
const minFreeToKeep = 16 << 20

// leavesRootFS reports whether the files of a container stay when it is removed, for its start after a planned stop.
func (w *worker) leavesRootFS() bool {
	w.h.mu.Lock()
	isPlanned := w.dismissed
	w.h.mu.Unlock()
	if !isPlanned || !w.life.KeepFiles {
		return false
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(w.h.cfg.DataDir, &disk); err != nil {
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
			wanted[mounts.RootAttempt{Container: name, UID: w.want.UID, KeepFiles: true}.OwnKey()] = true
		}
	}
	return without(names, wanted), err
}

// root identifies the root file system of the recorded attempt.
func (w *worker) root() mounts.RootAttempt {
	r := w.life
	return mounts.RootAttempt{Container: w.name, UID: r.UID, Number: r.Attempt, KeepFiles: r.KeepFiles}
}
