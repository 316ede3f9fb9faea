package containers

import (
	"context"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/volumes/leases"
	"warren.io/warren/runtime/internal/idle"
)

func (h *Host) newHistory() *gauge.History {
	return gauge.NewHistory(gauge.HistoryMachine{Clock: leases.BootTime, Volumes: h.VolumeSizes,
		Total: func() (gauge.HistoryReading, int64) {
			c := gauge.MachineLoad()
			_, used := h.diskUsage()
			return gauge.HistoryReading{CPU: c.CPU, Memory: c.Memory, MemoryLimit: c.MemoryLimit}, used
		},
		Container: func(name string) (r gauge.HistoryReading) {
			r.CPU, r.Memory, r.Held = cgroups.Load(h.groups.Group(name))
			return r
		}})
}

// diskUsage returns the size of the file system with the data directory and what is in use, or zeros.
func (e *env) diskUsage() (size, used int64) {
	var disk unix.Statfs_t
	_ = unix.Statfs(e.paths.Logs, &disk)
	return int64(disk.Blocks) * disk.Bsize, int64(disk.Blocks-disk.Bfree) * disk.Bsize
}

func (h *Host) keepHistory() {
	for idle.Wait(h.ctx, gauge.HistoryInterval) {
		h.history.Sample()
	}
}

// History returns what this machine remembers about the last day. It is only for Warren's own server.
func (h *Host) History(_ context.Context, _ string, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	return h.history.Answer(h.cfg.NodeName, r), nil
}

// recordLoss marks an end that a shortage has caused.
func (w *worker) recordLoss(e lifecycle.Exit) {
	switch {
	case e.Eviction != nil:
		isOffender := e.Eviction.Reason == v1.ReasonEvicted && e.Eviction.Resource == v1.SharedMemory
		w.h.history.Lose(w.name, gauge.Loss{Kind: usage.Eviction, ForMemory: isOffender})
	case e.OOM != "":
		atLimit := cgroups.ReachedMemoryLimit(w.h.groups.Group(w.name)) > 0
		w.h.history.Lose(w.name, gauge.Loss{Kind: usage.OOMKill, ForMemory: true, AtLimit: atLimit})
	}
}
