package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// write makes files in a new directory.
func write(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestUsageOfBothVersions reads the files of cgroups as kernels of either version write them.
func TestUsageOfBothVersions(t *testing.T) {
	want := host.Counters{CPU: 1500 * time.Millisecond, Memory: 900, MemoryLimit: 2000, Read: 30, Wrote: 12, Pids: 3}
	versions := map[string]map[string]string{
		"v1": {
			"cpuacct/g/cpuacct.usage":                 "1500000000\n",
			"memory/g/memory.usage_in_bytes":          "1000\n",
			"memory/g/memory.stat":                    "cache 5\ninactive_file 1\ntotal_inactive_file 100\ntotal_rss_huge 2\ntotal_rss 5\ntotal_shmem 1\n",
			"memory/g/memory.limit_in_bytes":          "2000\n",
			"blkio/g/blkio.throttle.io_service_bytes": "8:0 Read 10\n8:0 Write 12\n8:0 Sync 22\n8:16 Read 20\nTotal 42\n",
			"pids/g/pids.current":                     "3\n",
			"unified/g/cgroup.procs":                  "",
		},
		"v2": {
			"unified/g/cpu.stat":       "usage_usec 1500000\nuser_usec 1\n",
			"unified/g/memory.current": "1000\n",
			"unified/g/memory.stat":    "anon 5\nshmem 1\nanon_thp 2\ninactive_file 100\n",
			"unified/g/memory.max":     "2000\n",
			"unified/g/io.stat":        "8:0 rbytes=10 wbytes=12 rios=1\n8:16 rbytes=20 wbytes=0\n",
			"unified/g/pids.current":   "3\n",
		},
	}
	for name, files := range versions {
		top := write(t, files)
		mountinfo := "22 1 0:5 / /proc rw - proc proc rw\n"
		if name == "v1" {
			for i, what := range []string{"cpu,cpuacct", "memory", "blkio", "pids", "cpuset", "memory"} {
				dir := strings.TrimPrefix(what, "cpu,")
				mountinfo += fmt.Sprintf("3%d 1 0:3%d / %s/%s rw,relatime shared:4 - cgroup cgroup rw,%s\n", i, i%5, top, dir, what)
			}
		}
		mountinfo += "41 31 0:38 / " + top + "/unified rw,relatime - cgroup2 cgroup2 rw\n42 31 0:38 / " + top + "/unified rw - cgroup2 cgroup2 rw\n"
		list, err := parseHierarchies(strings.NewReader(mountinfo))
		if cpu, memory, held := readLoad(list, "g"); cpu != want.CPU || memory != want.Memory || held != 6 {
			t.Errorf("%s: the load is %v, %d, %d", name, cpu, memory, held)
		}
		if got := readCounters(list, "/g"); err != nil || got != want {
			t.Errorf("%s: %+v %v, want %+v", name, got, err, want)
		}
	}
	unlimited := write(t, map[string]string{"memory.usage_in_bytes": "5\n", "memory.limit_in_bytes": "9223372036854771712\n"})
	if got := readCounters([]hierarchy{{dir: unlimited, controllers: []string{"memory"}}}, "/"); got != (host.Counters{Memory: 5}) {
		t.Errorf("no limit: %+v", got)
	}
}

// The group of all tasks has what its tasks have reserved together, since theirs count only as far as its own.
func TestMemoryIsReservedAbove(t *testing.T) {
	root := write(t, map[string]string{"g/memory.low": "0\n", "g/a/memory.low": "1048576\n", "g/b/memory.low": "0\n", "g/c/memory.low": "4096\n", "g/none/x": ""})
	check := func(want string) {
		t.Helper()
		_, err := reserveMemory(filepath.Join(root, "g"))
		if got, _ := os.ReadFile(filepath.Join(root, "g/memory.low")); err != nil || string(got) != want {
			t.Errorf("memory.low is %s, want %s: %v", got, want, err)
		}
	}
	check("1052672")
	if err := os.RemoveAll(filepath.Join(root, "g/a")); err != nil {
		t.Fatal(err)
	}
	check("4096")
	if _, err := reserveMemory(filepath.Join(root, "gone")); err != nil {
		t.Errorf("no task has run yet: %v", err)
	}
}
