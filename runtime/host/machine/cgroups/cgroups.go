// Package cgroups manages the control groups of tasks and reads their counters, in version 1 and in version 2.
package cgroups

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/moby/sys/mountinfo"
)

// Mountpoint is where runc expects control groups.
const Mountpoint = "/sys/fs/cgroup"

// hierarchy is a mounted tree of control groups. Version 2 has a single one, version 1 has one for every few controllers.
type hierarchy struct {
	dir         string
	unified     bool     // version 2
	controllers []string // of version 1: cpuacct, memory, blkio, pids ...
}

// knownHierarchies saves reading the table of mounts, which grows with each task. They are mounted at boot.
var knownHierarchies atomic.Pointer[[]hierarchy]

// hierarchies returns those of this machine.
func hierarchies() ([]hierarchy, error) {
	if known := knownHierarchies.Load(); known != nil {
		return *known, nil
	}
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	all, err := parseHierarchies(f)
	if err == nil && len(all) > 0 {
		knownHierarchies.Store(&all)
	}
	return all, err
}

// parseHierarchies reads mountinfo. A hierarchy that is mounted twice counts once.
func parseHierarchies(r io.Reader) (all []hierarchy, err error) {
	mounts, err := mountinfo.GetMountsFromReader(r, mountinfo.FSTypeFilter("cgroup", "cgroup2"))
	seen := map[string]bool{}
	for _, m := range mounts {
		key := fmt.Sprint(m.Major, ":", m.Minor, m.Root)
		if !seen[key] {
			all = append(all, hierarchy{m.Mountpoint, m.FSType == "cgroup2", strings.Split(m.VFSOptions, ",")})
		}
		seen[key] = true
	}
	return all, err
}

// Dirs returns the directories of a group, such as /warren-1234/web-1-1, in all hierarchies.
func Dirs(group string) (dirs []string, err error) {
	all, err := hierarchies()
	for _, h := range all {
		dir := filepath.Join(h.dir, group)
		if _, err := os.Stat(dir); err == nil {
			dirs = append(dirs, dir)
		}
	}
	return dirs, err
}

// subtree returns the directories of a group and of those below it, parents first.
func subtree(group string) (all []string, err error) {
	dirs, err := Dirs(group)
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err == nil && e.IsDir() {
				all = append(all, path)
			}
			return nil
		})
	}
	return all, err
}

// children returns the names of the groups directly below a group.
func children(group string) (names []string, err error) {
	dirs, err := Dirs(group)
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if e.IsDir() {
				names = append(names, e.Name())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// PIDs returns the processes in a group and below it.
func PIDs(group string) (pids []int, err error) {
	dirs, err := subtree(group)
	for _, dir := range dirs {
		data, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		for _, field := range strings.Fields(string(data)) {
			if pid, err := strconv.Atoi(field); err == nil && pid > 0 {
				pids = append(pids, pid)
			}
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids), err
}

// Kill kills all processes in a group and below it, and returns when none is left.
func Kill(group string) error {
	for range 100 {
		pids, err := PIDs(group)
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		time.Sleep(20 * time.Millisecond) //nolint:forbidigo // processes that are not our children cannot be waited for
	}
	return fmt.Errorf("kill processes of %s: some are still running", group)
}

// Remove deletes a group and those below it. None may have a process.
func Remove(group string) error {
	dirs, err := subtree(group)
	errs := []error{err}
	for _, dir := range slices.Backward(dirs) {
		if err := syscall.Rmdir(dir); err != nil && !errors.Is(err, syscall.ENOENT) {
			errs = append(errs, fmt.Errorf("remove %s: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}
