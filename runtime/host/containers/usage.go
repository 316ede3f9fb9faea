package containers

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
)

var _ host.Meter = (*Host)(nil)

// Usage implements host.Meter. It reads the counters of the kernel.
func (h *Host) Usage(ctx context.Context) (host.Usage, error) {
	states, err := h.Observe(ctx)
	if err != nil {
		return host.Usage{}, fmt.Errorf("read usage: %w", err)
	}
	counters, err := cgroups.Counters()
	if err != nil {
		return host.Usage{}, fmt.Errorf("read usage: %w", err)
	}
	u := host.Usage{Node: h.cfg.NodeName, Time: time.Now(), Cores: runtime.NumCPU()}
	u.Total = gauge.MachineCounters()
	u.DiskSize, u.DiskUsed = h.diskUsage()
	for _, s := range states {
		if s.Phase != host.Running {
			continue
		}
		t := host.TaskUsage{Name: s.Name, Service: h.serviceOf(s.Name), Attempt: s.Attempt}
		t.Counters = counters(h.groups.Group(s.Name))
		t.Wrote = max(t.Wrote, h.writtenByProcesses(s.Name))
		t.Wrote += tasklog.ReadCounts(h.paths.TaskFiles(s.Name)).Written   // the kernel charges those to the shim
		if p, err := procfs.NewProc(s.PID); err == nil && s.Within == "" { // a sidecar is counted with its task
			t.Received, t.Sent = gauge.NetworkBytes(p.NetDev, func(link string) bool { return link != "lo" })
		}
		u.Tasks = append(u.Tasks, t)
	}
	return u, nil
}

// writtenByProcesses returns what the processes of a task have written, or 0 if its control group counts all of that.
func (h *Host) writtenByProcesses(task string) int64 {
	group, writes := h.groups.Group(task), h.writesOf(task)
	if writes == nil || cgroups.CountsWriteback(group) {
		return 0
	}
	pids, _ := cgroups.PIDs(group)
	return writes.Total(pids)
}

func (t *table) writesOf(task string) *gauge.Writes {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.workers[task]; w != nil {
		return &w.writes
	}
	return nil
}

func (t *table) serviceOf(task string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.workers[task]; w != nil && w.want != nil {
		return w.want.Service
	}
	return ""
}
