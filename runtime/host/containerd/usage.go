package containerd

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/cgroups"
	"warren.io/warren/runtime/host/containerd/internal/logmeter"
	"warren.io/warren/runtime/host/internal/gauge"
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
	u.Total = machineCounters()
	var disk unix.Statfs_t
	if err := unix.Statfs(h.paths.Logs, &disk); err == nil {
		u.DiskSize = int64(disk.Blocks) * disk.Bsize
		u.DiskUsed = int64(disk.Blocks-disk.Bfree) * disk.Bsize
	}
	for _, s := range states {
		if s.Phase != host.Running {
			continue
		}
		t := host.TaskUsage{Name: s.Name, Service: h.serviceOf(s.Name), Attempt: s.Attempt}
		t.Counters = counters(h.groups.Group(s.Name))
		t.Wrote = max(t.Wrote, h.writtenByProcesses(s.Name))
		t.Wrote += logmeter.Read(h.paths.TaskFiles(s.Name)).Written        // the kernel charges those to the shim
		if p, err := procfs.NewProc(s.PID); err == nil && s.Within == "" { // a sidecar is counted with its task
			t.Received, t.Sent = networkBytes(p.NetDev, func(link string) bool { return link != "lo" })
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

// machineCounters returns those of the whole machine. Its network traffic is what this process sees, without the links to tasks, which would
// count it twice.
func machineCounters() (c host.Counters) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return c
	}
	if s, err := proc.Stat(); err == nil {
		t := s.CPUTotal
		c.CPU = time.Duration((t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal) * float64(time.Second))
	}
	if m, err := proc.Meminfo(); err == nil && m.MemTotalBytes != nil && m.MemAvailableBytes != nil {
		c.Memory, c.MemoryLimit = int64(*m.MemTotalBytes-*m.MemAvailableBytes), int64(*m.MemTotalBytes)
	}
	c.Received, c.Sent = networkBytes(proc.NetDev, isUplink)
	if disks, err := blockdevice.NewDefaultFS(); err == nil {
		all, _ := disks.ProcDiskstats()
		for _, d := range all {
			if isWholeDisk(d.DeviceName) {
				c.Read, c.Wrote = c.Read+int64(d.ReadSectors)<<9, c.Wrote+int64(d.WriteSectors)<<9 // of 512 bytes
			}
		}
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil { // 0.20 0.18 0.12 1/80 11206
		_, rest, _ := strings.Cut(string(load), "/")
		_, _ = fmt.Sscan(rest, &c.Pids)
	}
	return c
}

// isWholeDisk reports whether a block device is neither a partition nor made of other disks.
func isWholeDisk(name string) bool {
	virtual := func(kind string) bool { return strings.HasPrefix(name, kind) }
	_, err := os.Stat("/sys/block/" + name)
	return err == nil && !slices.ContainsFunc([]string{"loop", "ram", "dm-", "md"}, virtual)
}

// isUplink reports whether a link is neither loopback, nor a bridge, nor a port of one.
func isUplink(link string) bool {
	dir := "/sys/class/net/" + link
	_, bridge := os.Stat(dir + "/bridge")
	_, port := os.Lstat(dir + "/master")
	return link != "lo" && bridge != nil && port != nil
}

func networkBytes(read func() (procfs.NetDev, error), counts func(link string) bool) (received, sent int64) {
	links, _ := read()
	for name, l := range links {
		if counts(name) {
			received, sent = received+int64(l.RxBytes), sent+int64(l.TxBytes)
		}
	}
	return received, sent
}
