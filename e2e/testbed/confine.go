package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Limits are what all tasks of a host have together.
type Limits struct {
	Memory, Processes int64
	// Disk is the size of the data directory's disk, as mkfs takes it. Bandwidth is in bytes a second.
	Disk            string
	Bandwidth, IOPS int64
}

// Confinement is the control group of a host with Limits.
type Confinement struct {
	Disk *Disk

	name    string
	memory  int64
	unified bool
}

const cgroupTop = "/sys/fs/cgroup"

// Confine makes a host a small machine, until it is rebooted. The node must not have run yet.
func (h *Host) Confine(l Limits) (*Confinement, error) {
	disk := &Disk{h}
	err := runTool("mkfs.ext4", "-q", "-N", "65536", "-E", "lazy_itable_init=0,lazy_journal_init=1", disk.image(), l.Disk)
	var mounted unix.Stat_t
	if err := errors.Join(err, disk.Mount(), unix.Stat(h.DataDir, &mounted)); err != nil {
		return nil, err
	}
	device := fmt.Sprintf("%d:%d", unix.Major(mounted.Dev), unix.Minor(mounted.Dev))
	memory, processes := strconv.FormatInt(l.Memory, 10), strconv.FormatInt(l.Processes, 10)
	bytes, requests := fmt.Sprint(device, " ", l.Bandwidth), fmt.Sprint(device, " ", l.IOPS)
	settings := map[string]string{
		"memory.limit_in_bytes": memory, "memory.swappiness": "0", "pids.max": processes,
		"blkio.throttle.read_bps_device": bytes, "blkio.throttle.write_bps_device": bytes,
		"blkio.throttle.read_iops_device": requests, "blkio.throttle.write_iops_device": requests,
	}
	c := &Confinement{Disk: disk, name: cgroupName(h.Instance), memory: l.Memory}
	if _, err := os.Stat(cgroupTop + "/cgroup.controllers"); err == nil {
		c.unified = true
		settings = map[string]string{"memory.max": memory, "memory.swap.max": "0", "pids.max": processes,
			"io.max": fmt.Sprintf("%s rbps=%d wbps=%[2]d riops=%d wiops=%[3]d", device, l.Bandwidth, l.IOPS)}
	}
	for file, value := range settings {
		path := c.path(file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(value), 0)); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *Confinement) path(file string) string {
	controller, _, _ := strings.Cut(file, ".")
	if c.unified {
		controller = ""
	}
	return filepath.Join(cgroupTop, controller, c.name, file)
}

// FreeMemory returns the bytes that are not in use for anonymous or shared memory.
func (c *Confinement) FreeMemory() int64 {
	stat, _ := os.ReadFile(c.path("memory.stat"))
	free := c.memory
	for line := range strings.Lines(string(stat)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == "total_rss" || name == "total_shmem" || c.unified && (name == "anon" || name == "shmem") {
			n, _ := strconv.ParseInt(value, 10, 64)
			free -= n
		}
	}
	return free
}
