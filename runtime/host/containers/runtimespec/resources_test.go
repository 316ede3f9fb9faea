package runtimespec

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/cgroups"
)

// machineFiles makes the files of a machine below a folder.
func machineFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

const (
	mountedV2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate,memory_recursiveprot\n"
	mountedV1 = `30 23 0:26 / /sys/fs/cgroup ro,nosuid shared:4 - tmpfs tmpfs ro,mode=755
31 30 0:27 / /sys/fs/cgroup/unified rw shared:5 - cgroup2 cgroup2 rw,nsdelegate
32 30 0:28 / /sys/fs/cgroup/systemd rw shared:6 - cgroup cgroup rw,xattr,name=systemd
33 30 0:29 / /sys/fs/cgroup/cpu,cpuacct rw shared:7 - cgroup cgroup rw,cpu,cpuacct
34 30 0:30 / /sys/fs/cgroup/pids rw shared:8 - cgroup cgroup rw,pids
`
	mountedMemory = "35 30 0:31 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"
)

// A task with all limits and reservations gets on each kernel those that it can enforce, and is told of the others.
func TestLimitsThatKernelsHave(t *testing.T) {
	all := v1.Resources{
		Limits:       v1.Limits{ResourceList: v1.ResourceList{CPU: 500, Memory: 64 << 20, Pids: 9}},
		Reservations: v1.ResourceList{CPU: 100, Memory: 32 << 20},
	}
	const quota = "/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us"
	for name, c := range map[string]struct {
		files map[string]string
		want  string // of the OCI specification
		lacks []string
	}{
		"v2": {map[string]string{"/proc/self/mountinfo": mountedV2, "/sys/fs/cgroup/cgroup.controllers": "cpuset cpu io memory pids\n"},
			`{"cpu":{"period":100000,"quota":50000},"memory":{"limit":67108864,"reservation":33554432,"swap":67108864},"pids":{"limit":9},"unified":{"cpu.weight":"100"}}`, nil},
		"v2 without memory, as Raspberry Pi OS starts it": {map[string]string{"/proc/self/mountinfo": mountedV2,
			"/sys/fs/cgroup/cgroup.controllers": "cpuset cpu io pids\n", "/boot/firmware/cmdline.txt": "console=tty1"},
			`{"cpu":{"period":100000,"quota":50000},"pids":{"limit":9},"unified":{"cpu.weight":"100"}}`,
			[]string{"limits.memory", "add cgroup_enable=memory to the line in /boot/firmware/cmdline.txt"}},
		"v2 without quotas": {map[string]string{"/proc/self/mountinfo": mountedV2, "/sys/fs/cgroup/cgroup.controllers": "cpu memory pids\n",
			"/sys/fs/cgroup/init.scope/cpu.weight": "100"},
			`{"memory":{"limit":67108864,"reservation":33554432,"swap":67108864},"pids":{"limit":9},"unified":{"cpu.weight":"100"}}`, []string{"limits.cpu", "CFS_BANDWIDTH"}},
		"v2 that refuses the cpu group because of real-time processes": {map[string]string{"/proc/self/mountinfo": mountedV2,
			"/sys/fs/cgroup/cgroup.controllers": "cpu memory pids\n", "/sys/fs/cgroup/cgroup.subtree_control/refuses": ""},
			`{"memory":{"limit":67108864,"reservation":33554432,"swap":67108864},"pids":{"limit":9}}`, []string{"limits.cpu", "RT_GROUP_SCHED"}},
		"v1": {map[string]string{"/proc/self/mountinfo": mountedV1 + mountedMemory, quota: "-1", "/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes": "9"},
			`{"cpu":{"period":100000,"quota":50000,"shares":102},"memory":{"limit":67108864,"reservation":33554432,"swap":67108864},"pids":{"limit":9}}`, nil},
		"v1 that does not count swap": {map[string]string{"/proc/self/mountinfo": mountedV1 + mountedMemory, quota: "-1"},
			`{"cpu":{"period":100000,"quota":50000,"shares":102},"memory":{"limit":67108864,"reservation":33554432},"pids":{"limit":9}}`, nil},
		"v1 of a real-time kernel without quotas": {map[string]string{"/proc/self/mountinfo": mountedV1 + mountedMemory, "/sys/kernel/realtime": "1"},
			`{"cpu":{"shares":102},"memory":{"limit":67108864},"pids":{"limit":9}}`, []string{"limits.cpu"}},
		"v1 without memory": {map[string]string{"/proc/self/mountinfo": mountedV1, quota: "-1"},
			`{"cpu":{"period":100000,"quota":50000,"shares":102},"pids":{"limit":9}}`, []string{"limits.memory", "add cgroup_enable=memory to the kernel's command line"}},
		"nothing": {nil, `{}`, []string{"limits.memory", "limits.cpu", "limits.pids"}},
	} {
		in := input(v1.TaskTemplate{Resources: all})
		in.Support = cgroups.ReadSupport(machineFiles(t, c.files))
		s, err := Build(in)
		if err != nil {
			t.Fatal(err)
		}
		s.Linux.Resources.Devices = nil
		if got := jsonAt(t, s, "linux.resources"); !sameJSON(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		told := strings.Join(in.Support.Ignored(all), "\n")
		for _, part := range c.lacks {
			if !strings.Contains(told, part) {
				t.Errorf("%s: told %q, not %s", name, told, part)
			}
		}
		if len(c.lacks) == 0 && told != "" {
			t.Errorf("%s: told %q", name, told)
		}
		if none := in.Support.Ignored(v1.Resources{}); none != nil {
			t.Errorf("%s: a task without limits is told %q", name, none)
		}
	}
}

// Whoever has reserved something never gets less than who has not.
func TestReservationsCount(t *testing.T) {
	for _, unified := range []bool{true, false} {
		can := cgroups.Support{Unified: unified, Memory: true, ReservedMemory: true, CPU: true}
		part := func(r v1.ResourceList) (cpu, memory uint64) {
			in := input(reserves(r))
			in.Support = can
			s, err := Build(in)
			if err != nil {
				t.Fatal(err)
			}
			l := s.Linux.Resources
			if unified {
				cpu, err = strconv.ParseUint(l.Unified["cpu.weight"], 10, 64)
			} else {
				cpu = *l.CPU.Shares
			}
			if l.Memory != nil {
				memory = uint64(*l.Memory.Reservation)
			}
			if err != nil {
				t.Fatal(err)
			}
			return cpu, memory
		}
		cpu, memory := part(v1.ResourceList{})
		for _, r := range []v1.ResourceList{{CPU: 1, Memory: 1 << 20}, {CPU: 100, Memory: 2 << 20}, {CPU: 2000, Memory: 4 << 20}, {CPU: 1 << 20, Memory: 1 << 40}} {
			c, m := part(r)
			if c < cpu || m <= memory {
				t.Errorf("unified %t, %+v: weight %d and %d bytes, not more than %d and %d of a task that reserves less", unified, r, c, m, cpu, memory)
			}
			cpu, memory = c, m
		}
	}
}
