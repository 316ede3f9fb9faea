package agent

import (
	"context"
	"errors"

	v1 "warren.io/warren/apis/v1"
	agentimages "warren.io/warren/controllers/agent/images"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/tasks"
	"warren.io/warren/controllers/agent/volumes"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/stall"
)

// guardDisk tells the controllers and the host about faults of the disk. All controllers share one goroutine, so it
// also guards each of their calls that may touch the disk.
func (a *Agent) guardDisk(ctx context.Context) {
	c, guard := &a.Controllers, new(stall.Guard)
	c.Node.DiskFault, c.Node.DiskSpace = a.Disk.Fault, a.Disk.Space
	c.Node.Images = guardedImages{c.Node.Images, guard}
	if c.Node.Keys != nil {
		c.Node.Keys = &guardedKeys{TrustStore: c.Node.Keys, guard: guard}
	}
	c.Images = guardedRetainer{c.Images, guard}
	c.Ledger = guardedLedger{c.Ledger, guard}

	volumesGuard := a.Disk.NewVolumesGuard()
	c.VolumesFault, c.Node.VolumesFault = a.Disk.VolumesFault, a.newVolumesFault
	c.Node.PoolObstacle = func() string { return a.host.VolumePool().Obstacle }
	reportNode := a.Waker(agentnode.Name)
	a.host.KeepVolumePool(func() {
		a.reportUnreservedPool()
		reportNode()
	})
	c.Volumes = guardedVolumes{c.Volumes, volumesGuard}

	wake := a.Waker(agentnode.Name, tasks.Name, volumes.Name, agentimages.Name)
	a.work.Go(func() {
		for {
			select {
			case <-a.Disk.FaultChanged():
				a.host.SetDiskFault(a.Disk.Fault())
				wake()
			case <-ctx.Done():
				return
			}
		}
	})
	// A stalled disk may keep Stop from being called, and the mesh would start its stopped process again.
	context.AfterFunc(ctx, func() {
		<-stall.Stalled()
		a.closeMesh()
	})
}

// newVolumesFault includes a fault of the automatic pool, which does not harm the volumes outside of it.
func (a *Agent) newVolumesFault() (fault v1.DiskFault, known bool) {
	fault, known = a.Disk.VolumesFault()
	if ofPool := a.host.VolumePool().Fault; fault.Reason == "" && ofPool != "" {
		return v1.DiskFault{Reason: v1.DiskIOError, Message: ofPool}, true
	}
	return fault, known
}

// reportUnreservedPool leaves the cause to the log: its figures keep changing, and an idle node writes nothing.
func (a *Agent) reportUnreservedPool() {
	var err error
	if a.host.VolumePool().Unreserved {
		err = errors.New("it cannot reserve its space on the disk; free some, or see warrenctl node logs")
	}
	a.fitness.setFailure("pool", "the volumes in its automatic pool may stop", err)
}

func (a *Agent) closeMesh() {
	if tunnels := a.mesh.Load(); tunnels != nil {
		a.meshClosed.Do(tunnels.Close)
	}
}

type guardedImages struct {
	host.Images
	guard *stall.Guard
}

// ListImages implements host.Images.
func (g guardedImages) ListImages(ctx context.Context) ([]host.Image, error) {
	return stall.Get(g.guard, func() ([]host.Image, error) { return g.Images.ListImages(ctx) })
}

type guardedKeys struct {
	agentnode.TrustStore
	guard *stall.Guard
	last  keysState
}

type keysState struct{ trusts, signer string }

// State implements agentnode.TrustStore. Keys do not change on a stalled disk.
func (g *guardedKeys) State() (trusts, signer string) {
	state, err := stall.Get(g.guard, func() (s keysState, _ error) {
		s.trusts, s.signer = g.TrustStore.State()
		return s, nil
	})
	if err == nil {
		g.last = state
	}
	return g.last.trusts, g.last.signer
}

type guardedRetainer struct {
	host.ImageRetainer
	guard *stall.Guard
}

// Protect implements host.ImageRetainer.
func (g guardedRetainer) Protect(ctx context.Context, images []string) error {
	return g.guard.Do(func() error { return g.ImageRetainer.Protect(ctx, images) })
}

type guardedVolumes struct {
	host.Volumes
	guard *stall.Guard
}

// ReconcileVolumes implements host.Volumes. A stalled disk yields no states, which leaves the statuses as they are.
func (g guardedVolumes) ReconcileVolumes(ctx context.Context, all []host.Volume) []host.VolumeState {
	states, _ := stall.Get(g.guard, func() ([]host.VolumeState, error) {
		return g.Volumes.ReconcileVolumes(ctx, all), nil
	})
	return states
}

// KeptData implements host.Volumes.
func (g guardedVolumes) KeptData() ([]v1.KeptData, error) {
	return stall.Get(g.guard, g.Volumes.KeptData)
}

// guardedLedger leaves Load alone: without its result, runs would be repeated.
type guardedLedger struct {
	host.Ledger
	guard *stall.Guard
}

// Save implements host.Ledger.
func (g guardedLedger) Save(name string, data []byte) error {
	return g.guard.Do(func() error { return g.Ledger.Save(name, data) })
}
