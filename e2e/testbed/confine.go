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
	if err := errors.Join(err, disk.Mount()); err != nil {
		return nil, err
	}
	memory, processes := strconv.FormatInt(l.Memory, 10), strconv.FormatInt(l.Processes, 10)
	c := &Confinement{Disk: disk, name: cgroupName(h.Instance), memory: l.Memory, unified: isUnified()}
	settings := map[string]string{"memory.limit_in_bytes": memory, "memory.swappiness": "0", "pids.max": processes}
	if c.unified {
		settings = map[string]string{"memory.max": memory, "memory.swap.max": "0", "pids.max": processes}
	}
	return c, errors.Join(c.set(settings), c.throttle(h.DataDir, l.Bandwidth, l.IOPS))
}

// Throttle limits the bytes and requests a second with which a process of the host reaches the disk of a directory.
// The function that it returns ends that.
func (h *Host) Throttle(pid int, dir string, bandwidth, iops int64) (end func() error, _ error) {
	c := &Confinement{name: cgroupName(h.Instance) + "-throttled", unified: isUnified()}
	group := filepath.Dir(c.path("blkio."))
	moveTo := func(group string) error { return os.WriteFile(group+"/cgroup.procs", []byte(strconv.Itoa(pid)), 0) }
	end = func() error { return errors.Join(moveTo(filepath.Dir(group)), os.Remove(group)) }
	return end, errors.Join(c.throttle(dir, bandwidth, iops), moveTo(group))
}

func isUnified() bool {
	_, err := os.Stat(cgroupTop + "/cgroup.controllers")
	return err == nil
}

func (c *Confinement) throttle(dir string, bandwidth, iops int64) error {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return err
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	if c.unified {
		return c.set(map[string]string{"io.max": fmt.Sprintf("%s rbps=%d wbps=%[2]d riops=%d wiops=%[3]d", device, bandwidth, iops)})
	}
	bytes, requests := fmt.Sprint(device, " ", bandwidth), fmt.Sprint(device, " ", iops)
	return c.set(map[string]string{
		"blkio.throttle.read_bps_device": bytes, "blkio.throttle.write_bps_device": bytes,
		"blkio.throttle.read_iops_device": requests, "blkio.throttle.write_iops_device": requests,
	})
}

func (c *Confinement) set(settings map[string]string) error {
	for file, value := range settings {
		path := c.path(file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(value), 0)); err != nil {
			return err
		}
	}
	return nil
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
