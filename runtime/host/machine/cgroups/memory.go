package cgroups

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// OOMKills returns how many processes of a group the kernel has killed for lack of memory since the group was made. Unlike an event, this can
// be read later, and after a restart.
func OOMKills(group string) int {
	return max(memoryCounter(group, "memory.oom_control", "oom_kill"), memoryCounter(group, "memory.events", "oom_kill"))
}

// memoryBatch is more than the kernel charges to a group at once.
const memoryBatch = 1 << 20

// ReachedMemoryLimit returns the memory limit of a group in bytes if the group has reached it, and 0 otherwise.
func ReachedMemoryLimit(group string) int64 {
	all, _ := hierarchies()
	limit := readCounters(all, group).MemoryLimit
	peak := memoryCounter(group, "memory.max_usage_in_bytes", "") // of version 1, where not all kernels count failures
	if int64(peak) < limit-memoryBatch && memoryCounter(group, "memory.events", "oom") == 0 {
		return 0
	}
	return limit
}

// memoryCounter reads the counter with a name from a file of the kernel, or the only number in it if the name is empty. It is 0 if there is
// none.
func memoryCounter(group, file, name string) int {
	dirs, _ := Dirs(group)
	for _, dir := range dirs {
		data, _ := os.ReadFile(filepath.Join(dir, file))
		for line := range strings.Lines(string(data)) {
			value, ok := strings.CutPrefix(strings.TrimSpace(line), name)
			if n, err := strconv.Atoi(strings.TrimSpace(value)); ok && err == nil {
				return n
			}
		}
	}
	return 0
}

// reserveMemory reserves for a group as much memory as the groups directly below it have reserved together: in version 2 a reservation counts
// only as far as the groups above have one.
func reserveMemory(dir string) (sum int64, err error) {
	all, err := filepath.Glob(filepath.Join(dir, "*", "memory.low"))
	if err != nil || len(all) == 0 {
		return 0, err
	}
	for _, file := range all {
		n, _ := readInt(filepath.Split(file))
		sum += n
	}
	return sum, os.WriteFile(filepath.Join(dir, "memory.low"), []byte(strconv.FormatInt(sum, 10)), 0o644)
}
