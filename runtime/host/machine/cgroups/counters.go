package cgroups

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"warren.io/warren/runtime/host"
)

// Counters returns a function that reads the counters of a group. What cannot be read is zero.
func Counters() (func(group string) host.Counters, error) {
	all, err := hierarchies()
	return func(group string) host.Counters { return readCounters(all, group) }, err
}

// readCounters opens only files that a hierarchy can have. That is most of what makes it cheap to read many groups.
func readCounters(all []hierarchy, group string) (c host.Counters) {
	for _, h := range all {
		dir := filepath.Join(h.dir, group)
		if h.unified {
			readUnified(dir, &c)
			continue
		}
		for _, name := range h.controllers {
			if read := readers[name]; read != nil {
				read(dir, &c)
			}
		}
	}
	return c
}

func readUnified(dir string, c *host.Counters) {
	if t, ok := readKeyedInts(dir, "cpu.stat")["usage_usec"]; ok {
		c.CPU = max(c.CPU, time.Duration(t)*time.Microsecond)
	}
	if n, ok := readInt(dir, "memory.current"); ok {
		c.Memory = max(n-readKeyedInts(dir, "memory.stat")["inactive_file"], 0)
		c.MemoryLimit, _ = readInt(dir, "memory.max") // "max" is no number
	}
	readPIDs(dir, c)
	readUnifiedDisk(dir, c)
}

// readers are the controllers of version 1 that have counters.
var readers = map[string]func(dir string, c *host.Counters){
	"cpuacct": readCPU, "memory": readMemory, "blkio": readDisk, "pids": readPIDs,
}

func readCPU(dir string, c *host.Counters) {
	if t, ok := readInt(dir, "cpuacct.usage"); ok {
		c.CPU = time.Duration(t)
	}
}

// noLimit is below the number that version 1 has for no limit.
const noLimit = 1 << 60

func readMemory(dir string, c *host.Counters) {
	n, ok := readInt(dir, "memory.usage_in_bytes")
	if !ok {
		return
	}
	c.Memory = max(n-readKeyedInts(dir, "memory.stat")["total_inactive_file"], 0)
	if limit, ok := readInt(dir, "memory.limit_in_bytes"); ok && limit < noLimit {
		c.MemoryLimit = limit
	}
}

func readPIDs(dir string, c *host.Counters) {
	if n, ok := readInt(dir, "pids.current"); ok {
		c.Pids = n
	}
}

func readInt(dir, file string) (int64, bool) {
	data, err := readFile(filepath.Join(dir, file))
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	return n, err == nil
}

// readFields returns the fields of each line of a file.
func readFields(dir, file string) (rows [][]string) {
	data, _ := readFile(filepath.Join(dir, file))
	for line := range strings.Lines(string(data)) {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}

// readKeyedInts reads lines like "name 12".
func readKeyedInts(dir, file string) map[string]int64 {
	out := map[string]int64{}
	for _, words := range readFields(dir, file) {
		if len(words) >= 2 {
			out[words[0]], _ = strconv.ParseInt(words[1], 10, 64)
		}
	}
	return out
}

// readFile reads a file of the kernel in half the time of os.ReadFile, which prepares for files that may block.
func readFile(path string) ([]byte, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = syscall.Close(fd) }()
	data := make([]byte, 0, 4096)
	for {
		data = slices.Grow(data, 2048)
		n, err := syscall.Read(fd, data[len(data):cap(data)])
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return nil, err
		case n == 0:
			return data, nil
		default:
			data = data[:len(data)+n]
		}
	}
}
