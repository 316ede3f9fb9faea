package cgroups

import (
	"bytes"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// Load returns the processor time and the memory of a group as Counters does, but from only three files. held is the
// memory that is no cache of files. It is only for Warren's own history.
func Load(group string) (cpu time.Duration, memory, held int64) {
	all, _ := hierarchies()
	return readLoad(all, group)
}

func readLoad(all []hierarchy, group string) (cpu time.Duration, memory, held int64) {
	readMemory := func(dir, total, prefix, anonymous string) {
		if n, ok := readInt(dir, total); ok {
			stat, _ := readFile(filepath.Join(dir, "memory.stat"))
			memory, held = max(n-keyedInt(stat, prefix+"inactive_file"), 0), keyedInt(stat, prefix+anonymous)+keyedInt(stat, prefix+"shmem")
		}
	}
	for _, h := range all {
		if slices.Contains(h.controllers, "cpuacct") {
			n, _ := readInt(filepath.Join(h.dir, group), "cpuacct.usage")
			cpu = time.Duration(n)
		}
		if slices.Contains(h.controllers, "memory") {
			readMemory(filepath.Join(h.dir, group), "memory.usage_in_bytes", "total_", "rss")
		}
	}
	for _, h := range all {
		if h.unified && cpu == 0 {
			stat, _ := readFile(filepath.Join(h.dir, group, "cpu.stat"))
			cpu = time.Duration(keyedInt(stat, "usage_usec")) * time.Microsecond
		}
		if h.unified && memory == 0 {
			readMemory(filepath.Join(h.dir, group), "memory.current", "", "anon")
		}
	}
	return cpu, memory, held
}

// keyedInt finds a line like "name 12" without parsing the others.
func keyedInt(data []byte, key string) (n int64) {
	prefix := []byte(key + " ")
	for line := range bytes.Lines(data) {
		if value, ok := bytes.CutPrefix(line, prefix); ok {
			n, _ = strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
			break
		}
	}
	return n
}
