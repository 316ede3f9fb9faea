package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/mount"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/diskhealth"
)

// shutdown ends the grace periods of all tasks.
type shutdown struct {
	now  chan struct{} // closed for that
	once sync.Once
}

// StopAll stops every task with its own signal and grace period, and waits until all are gone. Set is refused from then on.
func (h *Host) StopAll(ctx context.Context) error {
	h.keepLogs.Store(true)
	if err := h.wait(ctx, func() bool { return h.ready || diskhealth.Broken(h.diskFault) }); err != nil {
		return err
	}
	if _, err := h.Observe(ctx); err != nil {
		return fmt.Errorf("%w, and its disk has a fault; try: warren stop, and then warren stop --tasks", err)
	}
	if err := h.Set(ctx, h.sidecars()); err != nil && !errors.Is(err, errFrozen) {
		return err
	}
	h.mu.Lock()
	h.frozen = true
	h.mu.Unlock()
	// Sidecars stop after their tasks.
	if err := h.wait(ctx, h.unwantedAreGone); err != nil {
		return err
	}
	h.mu.Lock()
	h.apply(nil)
	h.mu.Unlock()
	if err := h.wait(ctx, h.unwantedAreGone); err != nil {
		return err
	}
	return h.awaitRemoval(ctx)
}

// fullDiskTimeout is how long StopAll waits for the removal of stopped containers, which a full disk may never allow.
const fullDiskTimeout = time.Minute

// awaitRemoval waits for the containers that forced stops have left on a full disk, since their files may fill it.
func (h *Host) awaitRemoval(ctx context.Context) error {
	began := time.Now()
	return h.wait(ctx, func() bool {
		return len(h.workers) == 0 || diskhealth.Broken(h.diskFault) || time.Since(began) > fullDiskTimeout
	})
}

// unwantedAreGone reports whether all containers that are not wanted count as removed. The caller holds the lock.
func (t *table) unwantedAreGone() bool {
	for _, w := range t.workers {
		if w.want == nil && !w.wasForced() {
			return false
		}
	}
	return true
}

// sidecars returns the desired sidecars of tasks that are there.
func (t *table) sidecars() (all []host.Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.workers {
		if w.want != nil && t.workers[w.want.Within] != nil {
			all = append(all, *w.want)
		}
	}
	return all
}

// wait returns when a condition is true. It holds the lock while it checks.
func (h *Host) wait(ctx context.Context, done func() bool) error {
	tick := time.NewTicker(10 * time.Millisecond) // only for commands that end the node
	defer tick.Stop()
	for {
		h.mu.Lock()
		ok := done()
		h.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.ctx.Done():
			return h.ctx.Err()
		case <-tick.C:
		}
	}
}

// Release stops all tasks and removes what the host has in the kernel: mounts of shares, control groups and the AppArmor profile. Images, logs
// and volumes stay. It closes the host.
func (h *Host) Release(ctx context.Context) error {
	if err := h.StopAll(ctx); err != nil {
		return errors.Join(err, h.Close())
	}
	return errors.Join(h.shares.Table().Close(), h.Close(), h.groups.RemoveAll(), h.appArmor.Unload())
}

// Reset removes every trace of this node's containers: tasks, without a grace period, images, root file systems, logs, programs, control groups and
// directories. It closes the host.
func (h *Host) Reset(ctx context.Context) error {
	if err := h.reset(ctx); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	return nil
}

func (h *Host) reset(ctx context.Context) error {
	h.shutdown.once.Do(func() { close(h.shutdown.now) })
	h.mu.Lock()
	h.notifyAll()
	h.mu.Unlock()
	if err := h.StopAll(ctx); err != nil {
		return err
	}
	h.sweep()
	var errs []error
	if h.cfg.Socket != "" { // otherwise all of containerd is deleted
		errs = append(errs, h.imageStore.RemoveAll(ctx), h.client.NamespaceService().Delete(h.scoped(ctx), h.namespace))
	}
	if err := h.shares.Table().Close(); err != nil { // before anything is removed
		return fmt.Errorf("unmount shares: %w", err)
	}
	errs = append(errs, h.Close(), h.groups.RemoveAll(), h.appArmor.Unload())
	p := h.paths
	dirs := []string{p.ContainerdState, p.ContainerdRoot, p.Bin, p.Logs, p.Tasks, p.Commands, p.Secrets, p.Runc, p.ShimSockets, h.shares.LeasesDir()}
	dirs = append(dirs, p.SharedSockets, p.BinCopies)
	if p.ShortRun != "" {
		dirs = append(dirs, p.ShortRun)
	}
	for _, d := range dirs {
		if err := mount.UnmountRecursive(d, syscall.MNT_DETACH); err != nil && !os.IsNotExist(err) {
			errs = append(errs, err)
		}
		errs = append(errs, os.RemoveAll(d))
	}
	return errors.Join(errs...)
}
