package containers

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/leases"
)

// This file supervises the local volumes of tasks, with their snapshots and standbys.

// volumeConfig is what a volumeSupervisor works with.
type volumeConfig struct {
	NodeName string
	Log      logr.Logger
	Groups   *cgroups.Tree
	Leases   *leases.Table
	Tasks    lifecycle.TaskSource
	Emit     func(host.Event)
	Go       func(func()) // starts work that the host waits for when it closes
	// SignalStop sends a container its stop signal, and returns its grace period.
	SignalStop func(container string) (time.Duration, error)
	Locks      volumeLocks
}

// volumeSupervisor has the volumes of tasks and their snapshots. The host embeds it.
type volumeSupervisor struct {
	lifetime  context.Context
	config    volumeConfig
	store     *volumes.Store
	snapshots *volumes.Snapshots
}

// newVolumeSupervisor returns a volumeSupervisor that works until ctx ends. The store must have its RetryWithRoom.
func newVolumeSupervisor(ctx context.Context, store *volumes.Store, cfg volumeConfig) *volumeSupervisor {
	store.Warn = func(volume, reason, message string) {
		cfg.Log.Info(message, "volume", volume)
		cfg.Emit(host.Event{Warning: true, Volume: volume, Reason: reason, Message: "on node " + cfg.NodeName + ", " + message})
	}
	return &volumeSupervisor{lifetime: ctx, config: cfg, store: store, snapshots: store.Snapshots(mountUsers{&cfg})}
}

// ReconcileVolumes implements host.Volumes.
func (v *volumeSupervisor) ReconcileVolumes(ctx context.Context, all []host.Volume) []host.VolumeState {
	seen := v.store.ReconcileVolumes(ctx, all)
	for i := range seen {
		if seen[i].Still != 0 && volumeInUse(v.config.Tasks(), all[i].Name) { // no other task gets it, so this ends
			seen[i].Still = 0
		}
	}
	return seen
}

// volumeInUse reports whether a process may have a volume mounted.
func volumeInUse(all lifecycle.TaskList, volume string) bool {
	if !all.Complete {
		return true
	}
	for _, t := range all.Tasks {
		if p := t.State.Phase; p != host.Creating && p != host.Running && p != host.Stopping {
			continue
		}
		if t.Want == nil || t.Want.Ended || t.Want.UID != t.State.UID {
			return true // what it has mounted is not known
		}
		if _, has := t.Want.Template.Volumes()[volume]; has {
			return true
		}
	}
	return false
}

// KeptData implements host.Volumes.
func (v *volumeSupervisor) KeptData() ([]v1.KeptData, error) { return v.store.KeptData() }

// HasData implements host.VolumeData.
func (v *volumeSupervisor) HasData(_ context.Context, id string) (host.DataState, error) {
	return v.store.HasData(id)
}

// RemoveKept implements host.VolumeData.
func (v *volumeSupervisor) RemoveKept(_ context.Context, id string) error {
	return v.store.RetryWithRoom(func() error { return v.store.RemoveKept(id) })
}

// CompareUpload implements host.VolumeData.
func (v *volumeSupervisor) CompareUpload(_ context.Context, id string, q upload.Question) (a upload.Answer, err error) {
	err = v.store.WithUpload(id, func(dir upload.Volume) error {
		a, err = dir.Compare(q)
		return err
	})
	return a, err
}

// ReadDirect implements host.DirectReader.
func (v *volumeSupervisor) ReadDirect(ctx context.Context, id string, read func(context.Context, string, func() error) error) error {
	return v.snapshots.ReadDirect(ctx, id, read)
}

// VolumeSizes returns the last known sizes of the volumes here, by name.
func (v *volumeSupervisor) VolumeSizes() map[string]host.VolumeState { return v.store.Sizes() }

// WatchVolumes calls changed, which must return at once, when ReconcileVolumes may return something else.
func (v *volumeSupervisor) WatchVolumes(changed func()) {
	v.store.OnChange(changed)
	v.config.Go(func() { v.store.Watch(v.lifetime) })
}

// KeepVolumePool looks after the automatic pool, and calls changed when VolumePool returns something else.
func (v *volumeSupervisor) KeepVolumePool(changed func()) {
	v.store.WriteAlarm = func(alarm chan<- struct{}) func(string) { return gauge.OpenWriteAlarm(v.lifetime, alarm).Arm }
	v.config.Go(func() { v.store.KeepPool(v.lifetime, changed) })
}

// VolumePool returns the state of the automatic pool.
func (v *volumeSupervisor) VolumePool() volumes.PoolState { return v.store.PoolState() }

// VolumesChanged reports that data has been added from outside.
func (v *volumeSupervisor) VolumesChanged() { v.store.Notify() }

// SetVolumeSource sets how the data of volumes on other nodes is read.
func (v *volumeSupervisor) SetVolumeSource(s volumes.Source) { v.store.SetSource(s) }

// SendVolume sends what has changed in a volume since the other end of conn got it last.
func (v *volumeSupervisor) SendVolume(ctx context.Context, volume host.Volume, conn io.ReadWriter) error {
	return v.store.Send(ctx, volume, conn)
}

// Snapshot implements host.Snapshots.
func (v *volumeSupervisor) Snapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	return v.snapshots.Make(ctx, id, host.Snapshot{Name: name}, progress)
}

// ListSnapshots implements host.Snapshots.
func (v *volumeSupervisor) ListSnapshots(_ context.Context, id string) ([]host.Snapshot, error) {
	return v.snapshots.ListAll(id)
}

// RestoreSnapshot implements host.Snapshots.
func (v *volumeSupervisor) RestoreSnapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	asides, err := v.RestoreTogether(ctx, []string{id}, name, progress)
	if err != nil {
		return host.Snapshot{}, err
	}
	return asides[0], nil
}

// SnapshotTogether implements host.SnapshotSets.
func (v *volumeSupervisor) SnapshotTogether(ctx context.Context, ids []string, name string, progress func(int64)) ([]host.Snapshot, error) {
	return v.snapshots.MakeTogether(ctx, ids, host.Snapshot{Name: name}, progress)
}

// RestoreTogether implements host.SnapshotSets.
func (v *volumeSupervisor) RestoreTogether(ctx context.Context, ids []string, name string, progress func(int64)) ([]host.Snapshot, error) {
	asides, err := v.snapshots.RestoreTogether(ctx, ids, name, progress)
	for i, aside := range asides {
		message := "has the data of the snapshot " + name
		if aside.Name != "" {
			message += "; the previous data is in the snapshot " + aside.Name
		}
		volume, _ := v1.ParseDataID(ids[i])
		v.config.Emit(host.Event{Volume: volume, Reason: string(v1.OperationRestore), Message: message}) // it replaces that of an earlier restore
	}
	return asides, err
}

// RemoveTogether implements host.SnapshotSets.
func (v *volumeSupervisor) RemoveTogether(ctx context.Context, ids []string, name string) error {
	return v.store.RetryWithRoom(func() error { return v.snapshots.RemoveTogether(ctx, ids, name) })
}

// RemoveSnapshot implements host.Snapshots.
func (v *volumeSupervisor) RemoveSnapshot(ctx context.Context, id, name string) error {
	return v.store.RetryWithRoom(func() error { return v.snapshots.RemoveContext(ctx, id, name) })
}

// ReconcileSnapshots implements host.SnapshotScheduler.
func (v *volumeSupervisor) ReconcileSnapshots(ctx context.Context, jobs []host.SnapshotJob) []host.SnapshotJobState {
	return v.snapshots.Reconcile(ctx, jobs)
}

// SnapshotFailures returns how many scheduled snapshots have failed, by volume.
func (v *volumeSupervisor) SnapshotFailures() map[string]int { return v.snapshots.Failures() }

// CaptureVolume finds the blocks of a volume that differ from a base, while its tasks keep running.
func (v *volumeSupervisor) CaptureVolume(ctx context.Context, id string, o blocks.Options) (blocks.Result, error) {
	return v.snapshots.Capture(ctx, id, o)
}

// CaptureVolumes is CaptureVolume for several volumes in one pause.
func (v *volumeSupervisor) CaptureVolumes(ctx context.Context, ids []string, options []blocks.Options) ([]blocks.Result, error) {
	return v.snapshots.CaptureTogether(ctx, ids, options)
}

// RoomFor checks or makes room for the restore of a volume, see volumes.Snapshots.RoomFor.
func (v *volumeSupervisor) RoomFor(id string, need int64, discard bool) (volumes.Room, error) {
	return v.snapshots.RoomFor(id, need, discard)
}

// SetVolumePeers enables the standbys of volumes. The host supplies p.Unleased.
func (v *volumeSupervisor) SetVolumePeers(p volumes.Peers) {
	p.Unleased = v.unleasedWriters
	v.store.SetPeers(v.lifetime, p)
	v.config.Leases.SetVolumes(v.store)
}

// ServeStandby answers the standby of a volume on this node, or a node whose standby this one is.
func (v *volumeSupervisor) ServeStandby(node string, conn net.Conn) {
	v.store.Serve(v.lifetime, node, conn)
}

var errWriterStarts = errors.New("a writer is starting without a lease so far")

// unleasedWriters implements volumes.Peers.Unleased. It names no task that is still starting: that may be about to get
// its lease, and the leader would replace it.
func (v *volumeSupervisor) unleasedWriters(id, dir string) (tasks []string, err error) {
	volume, _ := v1.ParseDataID(id)
	// Containers that are being created come first: one that finishes meanwhile is then found by its mounts.
	taskOf := map[string]string{}
	for _, t := range v.config.Tasks().Tasks {
		taskOf[t.Name] = t.State.Within
		mayWriteSoon := t.State.Phase == host.Creating && (t.Want == nil || t.Want.Template.Volumes()[volume])
		if mayWriteSoon && !v.config.Leases.Covers(t.Name, id) {
			err = errWriterStarts
		}
	}
	running, unknown := mountUsers{&v.config}.Writers(dir)
	for _, name := range running {
		if !v.config.Leases.Covers(name, id) {
			tasks = append(tasks, cmp.Or(taskOf[name], name))
		}
	}
	slices.Sort(tasks)
	return slices.Compact(tasks), errors.Join(err, unknown)
}
