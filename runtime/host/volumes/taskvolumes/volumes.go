// Package taskvolumes supervises the local volumes of tasks, with their snapshots and standbys.
package taskvolumes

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

// Config is what a Supervisor works with.
type Config struct {
	NodeName string
	Log      logr.Logger
	Groups   *cgroups.Tree
	Leases   *leases.Table
	Tasks    lifecycle.TaskSource
	Emit     func(host.Event)
	Go       func(func()) // starts work that the host waits for when it closes
	// SignalStop sends a container its stop signal, and returns its grace period.
	SignalStop func(container string) (time.Duration, error)
	Locks      UpdateLocks
}

// Supervisor has the volumes of tasks and their snapshots. The host embeds it, so its exported methods are public API.
type Supervisor struct {
	ctx       context.Context
	cfg       Config
	volumes   *volumes.Store
	snapshots *volumes.Snapshots
}

// New returns a Supervisor that works until ctx ends. The store must have its RetryWithRoom.
func New(ctx context.Context, store *volumes.Store, cfg Config) *Supervisor {
	store.Warn = func(volume, reason, message string) {
		cfg.Log.Info(message, "volume", volume)
		cfg.Emit(host.Event{Warning: true, Volume: volume, Reason: reason, Message: "on node " + cfg.NodeName + ", " + message})
	}
	return &Supervisor{ctx: ctx, cfg: cfg, volumes: store, snapshots: store.Snapshots(mountUsers{&cfg})}
}

// ReconcileVolumes implements host.Volumes.
func (v *Supervisor) ReconcileVolumes(ctx context.Context, all []host.Volume) []host.VolumeState {
	seen := v.volumes.ReconcileVolumes(ctx, all)
	for i := range seen {
		if seen[i].Still != 0 && volumeInUse(v.cfg.Tasks(), all[i].Name) { // no other task gets it, so this ends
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
func (v *Supervisor) KeptData() ([]v1.KeptData, error) { return v.volumes.KeptData() }

// HasData implements host.VolumeData.
func (v *Supervisor) HasData(_ context.Context, id string) (host.DataState, error) {
	return v.volumes.HasData(id)
}

// RemoveKept implements host.VolumeData.
func (v *Supervisor) RemoveKept(_ context.Context, id string) error {
	return v.volumes.RetryWithRoom(func() error { return v.volumes.RemoveKept(id) })
}

// CompareUpload implements host.VolumeData.
func (v *Supervisor) CompareUpload(_ context.Context, id string, q upload.Question) (a upload.Answer, err error) {
	err = v.volumes.WithUpload(id, func(dir upload.Volume) error {
		a, err = dir.Compare(q)
		return err
	})
	return a, err
}

// ReadDirect implements host.DirectReader.
func (v *Supervisor) ReadDirect(ctx context.Context, id string, read func(context.Context, string, func() error) error) error {
	return v.snapshots.ReadDirect(ctx, id, read)
}

// VolumeSizes returns the last known sizes of the volumes here, by name.
func (v *Supervisor) VolumeSizes() map[string]host.VolumeState { return v.volumes.Sizes() }

// WatchVolumes calls changed, which must return at once, when ReconcileVolumes may return something else.
func (v *Supervisor) WatchVolumes(changed func()) {
	v.volumes.OnChange(changed)
	v.cfg.Go(func() { v.volumes.Watch(v.ctx) })
}

// KeepVolumePool looks after the automatic pool, and calls changed when VolumePool returns something else.
func (v *Supervisor) KeepVolumePool(changed func()) {
	v.volumes.WriteAlarm = func(alarm chan<- struct{}) func(string) { return gauge.OpenWriteAlarm(v.ctx, alarm).Arm }
	v.cfg.Go(func() { v.volumes.KeepPool(v.ctx, changed) })
}

// VolumePool returns the state of the automatic pool.
func (v *Supervisor) VolumePool() volumes.PoolState { return v.volumes.PoolState() }

// VolumesChanged reports that data has been added from outside.
func (v *Supervisor) VolumesChanged() { v.volumes.Notify() }

// SetVolumeSource sets how the data of volumes on other nodes is read.
func (v *Supervisor) SetVolumeSource(s volumes.Source) { v.volumes.SetSource(s) }

// SendVolume sends what has changed in a volume since the other end of conn got it last.
func (v *Supervisor) SendVolume(ctx context.Context, volume host.Volume, conn io.ReadWriter) error {
	return v.volumes.Send(ctx, volume, conn)
}

// Snapshot implements host.Snapshots.
func (v *Supervisor) Snapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	return v.snapshots.Make(ctx, id, host.Snapshot{Name: name}, progress)
}

// ListSnapshots implements host.Snapshots.
func (v *Supervisor) ListSnapshots(_ context.Context, id string) ([]host.Snapshot, error) {
	return v.snapshots.ListAll(id)
}

// RestoreSnapshot implements host.Snapshots.
func (v *Supervisor) RestoreSnapshot(ctx context.Context, id, name string, progress func(int64)) (host.Snapshot, error) {
	asides, err := v.RestoreTogether(ctx, []string{id}, name, progress)
	if err != nil {
		return host.Snapshot{}, err
	}
	return asides[0], nil
}

// SnapshotTogether implements host.SnapshotSets.
func (v *Supervisor) SnapshotTogether(ctx context.Context, ids []string, name string, progress func(int64)) ([]host.Snapshot, error) {
	return v.snapshots.MakeTogether(ctx, ids, host.Snapshot{Name: name}, progress)
}

// RestoreTogether implements host.SnapshotSets.
func (v *Supervisor) RestoreTogether(ctx context.Context, ids []string, name string, progress func(int64)) ([]host.Snapshot, error) {
	asides, err := v.snapshots.RestoreTogether(ctx, ids, name, progress)
	for i, aside := range asides {
		message := "has the data of the snapshot " + name
		if aside.Name != "" {
			message += "; the previous data is in the snapshot " + aside.Name
		}
		volume, _ := v1.ParseDataID(ids[i])
		v.cfg.Emit(host.Event{Volume: volume, Reason: string(v1.OperationRestore), Message: message}) // it replaces that of an earlier restore
	}
	return asides, err
}

// RemoveTogether implements host.SnapshotSets.
func (v *Supervisor) RemoveTogether(ctx context.Context, ids []string, name string) error {
	return v.volumes.RetryWithRoom(func() error { return v.snapshots.RemoveTogether(ctx, ids, name) })
}

// RemoveSnapshot implements host.Snapshots.
func (v *Supervisor) RemoveSnapshot(ctx context.Context, id, name string) error {
	return v.volumes.RetryWithRoom(func() error { return v.snapshots.RemoveContext(ctx, id, name) })
}

// ReconcileSnapshots implements host.SnapshotScheduler.
func (v *Supervisor) ReconcileSnapshots(ctx context.Context, jobs []host.SnapshotJob) []host.SnapshotJobState {
	return v.snapshots.Reconcile(ctx, jobs)
}

// SnapshotFailures returns how many scheduled snapshots have failed, by volume.
func (v *Supervisor) SnapshotFailures() map[string]int { return v.snapshots.Failures() }

// CaptureVolume finds the blocks of a volume that differ from a base, while its tasks keep running.
func (v *Supervisor) CaptureVolume(ctx context.Context, id string, o blocks.Options) (blocks.Result, error) {
	return v.snapshots.Capture(ctx, id, o)
}

// CaptureVolumes is CaptureVolume for several volumes in one pause.
func (v *Supervisor) CaptureVolumes(ctx context.Context, ids []string, options []blocks.Options) ([]blocks.Result, error) {
	return v.snapshots.CaptureTogether(ctx, ids, options)
}

// RoomFor checks or makes room for the restore of a volume, see volumes.Snapshots.RoomFor.
func (v *Supervisor) RoomFor(id string, need int64, discard bool) (volumes.Room, error) {
	return v.snapshots.RoomFor(id, need, discard)
}

// SetVolumePeers enables the standbys of volumes. The host supplies p.Unleased.
func (v *Supervisor) SetVolumePeers(p volumes.Peers) {
	p.Unleased = v.unleasedWriters
	v.volumes.SetPeers(v.ctx, p)
	v.cfg.Leases.SetVolumes(v.volumes)
}

// ServeStandby answers the standby of a volume on this node, or a node whose standby this one is.
func (v *Supervisor) ServeStandby(node string, conn net.Conn) { v.volumes.Serve(v.ctx, node, conn) }

var errWriterStarts = errors.New("a writer is starting without a lease so far")

// unleasedWriters implements volumes.Peers.Unleased. It names no task that is still starting: that may be about to get
// its lease, and the leader would replace it.
func (v *Supervisor) unleasedWriters(id, dir string) (tasks []string, err error) {
	volume, _ := v1.ParseDataID(id)
	// Containers that are being created come first: one that finishes meanwhile is then found by its mounts.
	taskOf := map[string]string{}
	for _, t := range v.cfg.Tasks().Tasks {
		taskOf[t.Name] = t.State.Within
		mayWriteSoon := t.State.Phase == host.Creating && (t.Want == nil || t.Want.Template.Volumes()[volume])
		if mayWriteSoon && !v.cfg.Leases.Covers(t.Name, id) {
			err = errWriterStarts
		}
	}
	running, unknown := mountUsers{&v.cfg}.Writers(dir)
	for _, name := range running {
		if !v.cfg.Leases.Covers(name, id) {
			tasks = append(tasks, cmp.Or(taskOf[name], name))
		}
	}
	slices.Sort(tasks)
	return slices.Compact(tasks), errors.Join(err, unknown)
}
