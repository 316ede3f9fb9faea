package cgroups

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Support says which limits and reservations the kernel can enforce. runc fails to start a container that has any other, so those are left out.
type Support struct {
	Unified        bool // version 2, and runc uses nothing else
	Memory         bool // memory can be limited
	Swap           bool // and swap with it
	ReservedMemory bool
	CPU            bool // processor time can be reserved
	Quota          bool // and limited
	CPUSet         bool // tasks can be kept to some processors
	PIDs           bool

	memoryHint string // how to enable Memory
}

// ReadSupport looks at the machine whose files are below root.
func ReadSupport(root string) Support { return readSupport(root, enable) }

// Inspect is ReadSupport without any change to the machine: it assumes that a controller can be enabled.
func Inspect(root string) Support {
	return readSupport(root, func(_, _ string) bool { return true })
}

func readSupport(root string, enable func(top, controller string) bool) Support {
	has := func(path ...string) bool {
		_, err := os.Stat(filepath.Join(append([]string{root}, path...)...))
		return err == nil
	}
	s := Support{memoryHint: "add cgroup_enable=memory to the kernel's command line"}
	for _, file := range []string{"/boot/firmware/cmdline.txt", "/boot/cmdline.txt"} { // of a Raspberry Pi
		if has(file) {
			s.memoryHint = "add cgroup_enable=memory to the line in " + file
			break
		}
	}
	text, _ := os.ReadFile(filepath.Join(root, "/proc/self/mountinfo"))
	all, _ := parseHierarchies(strings.NewReader(string(text)))
	for _, h := range all {
		if h.unified && h.dir == Mountpoint {
			s.readUnified(filepath.Join(root, h.dir), enable)
			return s
		}
		if h.unified {
			continue
		}
		s.CPU = s.CPU || slices.Contains(h.controllers, "cpu")
		s.Quota = s.Quota || has(h.dir, "cpu.cfs_quota_us")
		s.CPUSet = s.CPUSet || slices.Contains(h.controllers, "cpuset")
		s.PIDs = s.PIDs || slices.Contains(h.controllers, "pids")
		s.Memory = s.Memory || slices.Contains(h.controllers, "memory")
		s.Swap = s.Swap || has(h.dir, "memory.memsw.limit_in_bytes") // not on Debian, unless it is booted with swapaccount=1
	}
	s.ReservedMemory = s.Memory && !has("/sys/kernel/realtime") // a real-time kernel refuses it
	return s
}

func (s *Support) readUnified(top string, enable func(top, controller string) bool) {
	list, _ := os.ReadFile(filepath.Join(top, "cgroup.controllers"))
	has := func(name string) bool { return slices.Contains(strings.Fields(string(list)), name) }
	below := func(file string) bool { // the top has none of these files
		all, _ := filepath.Glob(filepath.Join(top, "*", file))
		return len(all) > 0
	}
	s.Unified, s.Memory, s.CPU, s.PIDs = true, has("memory"), has("cpu") && enable(top, "cpu"), has("pids")
	s.CPUSet = has("cpuset")
	s.Swap, s.ReservedMemory, s.Quota = s.Memory, s.Memory, s.CPU && (below("cpu.max") || !below("cpu.weight"))
}

// enable reports whether groups below the top have a controller of version 2, or get it now. Kernels with CONFIG_RT_GROUP_SCHED refuse the cpu
// controller while any group has real-time processes.
func enable(top, controller string) bool {
	file := filepath.Join(top, "cgroup.subtree_control")
	list, _ := os.ReadFile(file)
	return slices.Contains(strings.Fields(string(list)), controller) || os.WriteFile(file, []byte("+"+controller), 0o644) == nil
}

// Ignored returns the limits in r that have no effect on this machine, each with the reason.
func (s Support) Ignored(r v1.Resources) (all []string) {
	add := func(wanted, can bool, field, why string) {
		if wanted && !can {
			all = append(all, "resources."+field+" has no effect on this machine: "+why)
		}
	}
	add(r.Limits.Memory > 0, s.Memory, "limits.memory", s.NoMemory())
	noQuota := "its kernel was built without CONFIG_CFS_BANDWIDTH"
	if !s.CPU {
		noQuota = "its kernel has no cpu control group, or not while real-time processes are in others (CONFIG_RT_GROUP_SCHED)"
	}
	add(r.Limits.CPU > 0, s.Quota, "limits.cpu", noQuota)
	add(r.CPUShares > 0, s.CPU, "cpuShares", noQuota)
	add(r.CPUSet != "", s.CPUSet, "cpuset", "its kernel has no cpuset control group")
	add(r.Limits.Pids > 0, s.PIDs, "limits.pids", "its kernel has no pids control group")
	return all
}

// NoMemory says why memory cannot be limited, and what helps.
func (s Support) NoMemory() string {
	return "its kernel has no memory control group; " + s.memoryHint + " and restart the machine"
}
