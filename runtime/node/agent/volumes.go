package agent

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/agent/checkpoints"
	"warren.io/warren/controllers/agent/volumes"
	"warren.io/warren/runtime/addons/backups/volumefiles"
	"warren.io/warren/runtime/node/metrics"
)

// openVolumes connects the volumes of this machine with their controllers and metrics, and schedules their backups.
func (a *Agent) openVolumes(ctx context.Context) {
	report, reportRestores := a.Waker(volumes.Name), a.Waker(checkpoints.ReportsName)
	a.host.WatchVolumes(func() {
		report()
		reportRestores()
	})
	a.Controllers.Checkpoints = a.host.Checkpoints()
	a.host.SetVolumeSource(a.FetchVolume)
	a.Metrics.Registry.MustRegister(metrics.Volumes{Sizes: a.host.VolumeSizes}, metrics.SnapshotFailures{Failures: a.host.SnapshotFailures, Sizes: a.host.VolumeSizes})
	own := a.VolumeBackups(a.host)
	scheduler := &volumefiles.Scheduler{
		Store: *own, Log: a.Log.WithName("backups"), OpenSecret: a.Decrypt, OnChange: a.Waker(backups.FilesName),
		Background: func(do func(context.Context)) { a.work.Go(func() { do(ctx) }) },
	}
	a.Controllers.Backups = scheduler
	a.Metrics.Registry.MustRegister(metrics.VolumeBackupFailures(scheduler.Failures))
	a.work.Go(func() {
		if err := own.CleanUp(ctx, func(data string) bool { return a.mayHaveBackups(ctx, data) }); err != nil {
			a.Log.Error(err, "cannot remove the leftovers of volume backups")
		}
	})
}

// mayHaveBackups reports whether data belongs to a volume with scheduled backups. A worker without a manager does not know all volumes: then it may.
func (a *Agent) mayHaveBackups(ctx context.Context, data string) bool {
	name, uid := v1.ParseDataID(data)
	o, err := a.Store.Get(ctx, meta.Key{Kind: v1.VolumeKind.Name, Name: name})
	if err != nil {
		return true
	}
	v := o.(*v1.Volume)
	_, scheduled := v.Spec.Backup.Source()
	return scheduled && v.Metadata.UID == uid
}
