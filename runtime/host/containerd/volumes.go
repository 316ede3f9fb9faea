package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/containerd/containerd/v2/core/mount"
	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/internal/gauge"
	"warren.io/warren/runtime/host/volumes"
)

// taskVolumes has the volumes of tasks and their snapshots.
type taskVolumes struct {
	*env
	*table
	volumes   *volumes.Store
	snapshots *volumes.Snapshots
}

func newTaskVolumes(e *env, t *table) *taskVolumes {
	v := &taskVolumes{env: e, table: t, volumes: volumes.Open(e.cfg.DataDir, e.log.WithName("volumes"))}
	v.volumes.RetryWithRoom = e.retryWithRoom
	v.volumes.PoolOff = e.cfg.PoolOff
	v.volumes.Warn = func(volume, reason, message string) {
		e.log.Info(message, "volume", volume)
		e.emit(host.Event{Warning: true, Volume: volume, Reason: reason, Message: "on node " + e.cfg.NodeName + ", " + message})
	}
	v.snapshots = v.volumes.Snapshots(mountUsers{e})
	return v
}

// ReconcileVolumes implements host.Volumes.
func (v *taskVolumes) ReconcileVolumes(ctx context.Context, all []host.Volume) []host.VolumeState {
	seen := v.volumes.ReconcileVolumes(ctx, all)
	for i := range seen {
		if seen[i].Still != 0 && v.volumeInUse(all[i].Name) { // no other task gets it, so this ends
			seen[i].Still = 0
		}
	}
	return seen
}

// volumeInUse reports whether a process may have a volume mounted.
func (v *taskVolumes) volumeInUse(volume string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.ready {
		return true
	}
	for _, w := range v.workers {
		if p := w.state.Phase; p != host.Creating && p != host.Running && p != host.Stopping {
			continue
		}
		if w.want == nil || w.want.Ended || w.want.UID != w.state.UID {
			return true // what it has mounted is not known
		}
		if _, has := w.want.Template.Volumes()[volume]; has {
			return true
		}
	}
	return false
}

// KeptData implements host.Volumes.
func (v *taskVolumes) KeptData() ([]v1.KeptData, error) { return v.volumes.KeptData() }

// HasData implements host.VolumeData.
func (v *taskVolumes) HasData(_ context.Context, id string) (host.DataState, error) {
	return v.volumes.HasData(id)
}

// RemoveKept implements host.VolumeData.
func (v *taskVolumes) RemoveKept(_ context.Context, id string) error {
	return v.retryWithRoom(func() error { return v.volumes.RemoveKept(id) })
}

// ReadDirect implements host.DirectReader.
func (v *taskVolumes) ReadDirect(ctx context.Context, id string, read func(context.Context, string, func() error) error) error {
	return v.snapshots.ReadDirect(ctx, id, read)
}

// VolumeSizes returns the last known sizes of the volumes here, by name.
func (v *taskVolumes) VolumeSizes() map[string]host.VolumeState { return v.volumes.Sizes() }

// WatchVolumes calls changed, which must return at once, when ReconcileVolumes may return something else.
func (v *taskVolumes) WatchVolumes(changed func()) {
	v.volumes.OnChange(changed)
	v.background.Go(func() { v.volumes.Watch(v.ctx) })
}

// KeepVolumePool looks after the automatic pool, and calls changed when VolumePool returns something else.
func (v *taskVolumes) KeepVolumePool(changed func()) {
	v.volumes.WriteAlarm = func(alarm chan<- struct{}) func(string) { return gauge.OpenWriteAlarm(v.ctx, alarm).Arm }
	v.background.Go(func() { v.volumes.KeepPool(v.ctx, changed) })
}

// VolumePool returns the state of the automatic pool.
func (v *taskVolumes) VolumePool() volumes.PoolState { return v.volumes.PoolState() }

// VolumesChanged reports that data has been added from outside.
func (v *taskVolumes) VolumesChanged() { v.volumes.Notify() }

// SetVolumeSource sets how the data of volumes on other nodes is read.
func (v *taskVolumes) SetVolumeSource(s volumes.Source) { v.volumes.SetSource(s) }

// SendVolume sends what has changed in a volume since the other end of conn got it last.
func (v *taskVolumes) SendVolume(ctx context.Context, volume host.Volume, conn io.ReadWriter) error {
	return v.volumes.Send(ctx, volume, conn)
}

// Snapshot implements host.Snapshots.
func (v *taskVolumes) Snapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	return v.snapshots.Make(ctx, id, host.Snapshot{Name: name}, progress)
}

// ListSnapshots implements host.Snapshots.
func (v *taskVolumes) ListSnapshots(_ context.Context, id string) ([]host.Snapshot, error) {
	return v.snapshots.ListAll(id)
}

// RestoreSnapshot implements host.Snapshots.
func (v *taskVolumes) RestoreSnapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	aside, err := v.snapshots.Restore(ctx, id, name, progress)
	if err != nil {
		return aside, err
	}
	message := "has the data of the snapshot " + name
	if aside.Name != "" {
		message += "; the previous data is in the snapshot " + aside.Name
	}
	volume, _ := v1.ParseDataID(id)
	v.emit(host.Event{Volume: volume, Reason: string(v1.OperationRestore), Message: message}) // it replaces that of an earlier restore
	return aside, nil
}

// RemoveSnapshot implements host.Snapshots.
func (v *taskVolumes) RemoveSnapshot(ctx context.Context, id, name string) error {
	return v.retryWithRoom(func() error { return v.snapshots.RemoveContext(ctx, id, name) })
}

// ReconcileSnapshots implements host.SnapshotScheduler.
func (v *taskVolumes) ReconcileSnapshots(ctx context.Context, jobs []host.SnapshotJob) []host.SnapshotJobState {
	return v.snapshots.Reconcile(ctx, jobs)
}

// WatchSnapshots does nothing.
//
// Deprecated: ReconcileSnapshots returns the results.
func (v *taskVolumes) WatchSnapshots(func()) {}

// SnapshotFailures returns how many scheduled snapshots have failed, by volume.
func (v *taskVolumes) SnapshotFailures() map[string]int { return v.snapshots.Failures() }

// mountVolumes adds the volumes of a task to its mounts. It calls fill for those that have never had data.
func (v *taskVolumes) mountVolumes(made *taskMounts, t host.Task, fill func(m *v1.Mount, dir string) error) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Volume == "" || m.Share != nil {
			continue
		}
		at := slices.IndexFunc(t.Volumes, func(v host.Volume) bool { return v.Name == m.Volume })
		if at < 0 {
			return fmt.Errorf("volume %s is not on this node", m.Volume)
		}
		from, err := v.volumes.Provide(t.Volumes[at], func(dir string) error { return fill(m, dir) })
		if err != nil {
			return err
		}
		_ = os.Mkdir(filepath.Join(from, "../../kept"), 0o700) // deleting the volume then needs no free block
		made.list = append(made.list, runtimespec.Bind(from, m.Target(), runtimespec.Access(m.ReadOnly)))
	}
	return nil
}

// fillVolume gives a new volume its first content: its seed, or else what the image has at the path.
func (h *Host) fillVolume(ctx context.Context, t host.Task, m *v1.Mount, usr specs.User, rootfs []mount.Mount, dir string) error {
	var err error
	what := "its seed"
	if m.Seed.Secret != "" {
		err = h.sources.Seed(t, m, usr, dir)
	} else if !m.NoCopy {
		what = "what the image has there"
		err = withImageFiles(ctx, rootfs, func(root string) error { return copyImageDir(root, m.Target(), dir) })
	}
	if err != nil {
		return fmt.Errorf("fill it with %s: %w", what, err)
	}
	return nil
}

// withImageFiles mounts an image for a function. The error is the same at each try, though the mount point is not: a task that fails again and again
// reports one thing.
func withImageFiles(ctx context.Context, rootfs []mount.Mount, work func(root string) error) error {
	var failed error
	err := mount.WithReadonlyTempMount(ctx, rootfs, func(root string) error {
		failed = work(root)
		return failed
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		return &imageError{err}
	}
	return nil
}

// imageError leaves the temporary mount point of an image out of an error.
type imageError struct{ error }

var tempMountPath = regexp.MustCompile(`[^ ]*/containerd-mount[0-9]+`)

func (e *imageError) Error() string { return tempMountPath.ReplaceAllString(e.error.Error(), "IMAGE") }
func (e *imageError) Unwrap() error { return e.error }

// copyImageDir copies a directory of an image, if there is one, with owners, modes, links and extended attributes.
func copyImageDir(root, path, to string) error {
	from, err := cfs.RootPath(root, path)
	if err != nil {
		return err
	}
	switch info, err := os.Stat(from); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%w: %s is a file in the image, and a volume is a directory", errInvalid, path)
	}
	return cfs.CopyDir(to, from, cfs.WithXAttrErrorHandler(func(_, _, _ string, err error) error {
		if errors.Is(err, unix.ENOTSUP) { // the disk of the volume has none
			return nil
		}
		return err
	}))
}
