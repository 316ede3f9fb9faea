package gauge

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"

	"warren.io/warren/runtime/host"
)

// MachineLoad returns the processor time and the memory of the whole machine.
func MachineLoad() (c host.Counters) {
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
	return c
}

// MachineCounters returns those of the whole machine. Its network traffic is what this process sees, without the links to tasks, which would
// count it twice.
func MachineCounters() host.Counters {
	c := MachineLoad()
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return c
	}
	c.Received, c.Sent = NetworkBytes(proc.NetDev, isUplink)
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

// NetworkBytes adds up the traffic of the links that count.
func NetworkBytes(read func() (procfs.NetDev, error), counts func(link string) bool) (received, sent int64) {
	links, _ := read()
	for name, l := range links {
		if counts(name) {
			received, sent = received+int64(l.RxBytes), sent+int64(l.TxBytes)
		}
	}
	return received, sent
}
