// Package machine is a node's part in its machine: it reports on disks and containers, restarts and reboots on request,
// and cleans up after a node that does not run.
package machine

import (
	"cmp"
	"context"
	"errors"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/part"
)

// Health says how the disks and the containers of this machine are, before the agent has started, too.
type Health struct {
	Disk  *reserve.Monitor
	Hosts *hosts.Hosts
}

// DiskPart waits until the data disk responds. On a stalled one, an earlier process that cannot exit may still have
// the lock of the data directory.
func (m Health) DiskPart() part.Part {
	return part.Part{Name: "disk", Start: part.Infallible(m.Disk.AwaitResponse), Checks: m.checkDisk}
}

// HostPart only reports.
func (m Health) HostPart() part.Part { return part.Part{Name: "host", Checks: m.checkHost} }

// DiskFault returns the fault of the data disk, or else that of the volumes.
func (m Health) DiskFault() v1.DiskFault {
	volumes, _ := m.Disk.VolumesFault()
	return cmp.Or(m.Disk.Fault(), volumes)
}

// checkDisk returns a line of /readyz if the data directory or the volumes cannot be written.
func (m Health) checkDisk(context.Context) []rpc.Check {
	problem := m.DiskFault().Message
	if !diskhealth.Broken(m.Disk.Fault()) {
		if full := m.Disk.Check(); full != "" {
			problem = full
		}
	}
	if problem == "" {
		return nil
	}
	return []rpc.Check{part.Check("disk", errors.New(problem))}
}

func (m Health) checkHost(ctx context.Context) (checks []rpc.Check) {
	h, err := m.Hosts.Local()
	if err == nil {
		_, err = h.Observe(ctx)
	}
	if err != nil {
		return append(checks, part.Check("containers", err))
	}
	return append(checks, part.Warned("containers", h.LimitWarnings()), part.Warned("images", h.Warnings()))
}

// VolumeSizes returns what the volumes of this node take up, nothing before containers are up.
func (m Health) VolumeSizes() map[string]host.VolumeState {
	h, err := m.Hosts.Local()
	if err != nil {
		return nil
	}
	return h.VolumeSizes()
}
