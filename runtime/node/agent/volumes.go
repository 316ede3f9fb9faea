package agent

import (
	"warren.io/warren/controllers/agent/checkpoints"
	"warren.io/warren/controllers/agent/volumes"
	"warren.io/warren/runtime/node/metrics"
)

// openVolumes connects the volumes of this machine with their controllers and metrics.
func (a *Agent) openVolumes() {
	report, reportRestores := a.Waker(volumes.Name), a.Waker(checkpoints.ReportsName)
	a.host.WatchVolumes(func() {
		report()
		reportRestores()
	})
	a.Controllers.Checkpoints = a.host.Checkpoints()
	a.host.SetVolumeSource(a.FetchVolume)
	a.Metrics.Registry.MustRegister(metrics.Volumes{Sizes: a.host.VolumeSizes}, metrics.SnapshotFailures{Failures: a.host.SnapshotFailures, Sizes: a.host.VolumeSizes})
}
