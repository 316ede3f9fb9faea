package reserve

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/stall"
)

// Fault returns why the data directory cannot be written, or the zero value. It does not touch the disk.
func (m *Monitor) Fault() v1.DiskFault { return m.health.Fault() }

// VolumesFault is like Fault for a separate disk of the volumes. It is no fault of the node, which can still run tasks.
// It is not known until the first probe has ended.
func (m *Monitor) VolumesFault() (fault v1.DiskFault, known bool) {
	if fault, _ := m.poolFault.Load().(v1.DiskFault); fault.Reason != "" {
		return fault, true
	}
	fault, known = m.volumesFault.Load().(v1.DiskFault)
	return fault, known
}

// SetPoolError makes the failure to mount the volume pool, or nil, a part of VolumesFault. It reports a change.
func (m *Monitor) SetPoolError(err error) (changed bool) {
	var fault v1.DiskFault
	if err != nil {
		fault = v1.DiskFault{Reason: v1.DiskIOError, Message: err.Error()}
	}
	if before, _ := m.poolFault.Swap(fault).(v1.DiskFault); before == fault {
		return false
	}
	if err != nil {
		m.Log.Error(err, "tasks with volumes cannot start; retrying")
	} else {
		m.Log.Info("the volume pool is mounted")
	}
	chans.Notify(m.faultChanged)
	return true
}

// NewVolumesGuard returns a guard for calls that use volumes, whichever disk those are on.
func (m *Monitor) NewVolumesGuard() *stall.Guard { return &stall.Guard{Other: &m.volumesDisk} }

// FaultChanged gets a value after Fault or VolumesFault has changed. It is for one receiver.
func (m *Monitor) FaultChanged() <-chan struct{} { return m.faultChanged }

// AwaitResponse waits until WatchFaults has had an answer from the disk, or ctx ends.
func (m *Monitor) AwaitResponse(ctx context.Context) {
	chans.Wait(ctx, m.health.Responded())
}

// WatchFaults keeps Fault and VolumesFault current until ctx ends. Unlike Run it needs no data directory, and does not
// hang with it.
func (m *Monitor) WatchFaults(ctx context.Context) {
	go diskhealth.WatchVolumes(ctx, m.Dir, m.setVolumesFault)
	m.health.Run(ctx, m.CacheError, func() {
		chans.Notify(m.faultChanged)
		if f := m.Fault(); f.Reason != "" {
			m.Log.Error(errors.New(f.Message), "cannot write to the data directory",
				"reason", string(f.Reason), "try", diskhealth.Remedy(f))
		} else {
			m.Log.Info("the data directory can be written again")
		}
	})
}

func (m *Monitor) setVolumesFault(f v1.DiskFault) {
	isFirst := m.volumesFault.Swap(f) == nil
	m.volumesDisk.Set(f.Reason == v1.DiskStalled)
	chans.Notify(m.faultChanged)
	if f.Reason == "" {
		if !isFirst {
			m.Log.Info("the volumes can be written again")
		}
		return
	}
	m.Log.Error(errors.New(f.Message), "cannot write to volumes",
		"reason", string(f.Reason), "try", diskhealth.Remedy(f))
}

type space struct{ size, free meta.Bytes }

// Space returns the size of the data directory's file system and roughly what is free, or zeros while that is unknown.
// It does not touch the disk.
func (m *Monitor) Space() (size, free meta.Bytes) {
	s, _ := m.space.Load().(space)
	return s.size, s.free
}

// measure updates Space, unless the change is too small to wake anybody for it.
func (m *Monitor) measure() {
	var disk unix.Statfs_t
	if unix.Statfs(m.Dir, &disk) != nil {
		return
	}
	block := meta.Bytes(disk.Bsize)
	now := space{size: meta.Bytes(disk.Blocks) * block, free: meta.Bytes(disk.Bavail) * block}
	size, free := m.Space()
	isFirst := size == 0 && now.size > 0
	if isFirst || max(now.free-free, free-now.free) > max(free/40, 16<<20) {
		m.space.Store(now)
		m.OnChange()
	}
}
