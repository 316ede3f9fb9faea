package runtimespec

import (
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/shortage"
)

const (
	// cpuPeriod is in microseconds. A limit of 500m is a quota of 50000 in each.
	cpuPeriod = 100000
	// minCPUWeight is that of a task that has reserved no processor time, or less, in thousandths of a core: enough to go on under contention, and
	// never more than that of a task with a reservation.
	minCPUWeight = 10
)

// resources writes the limits and reservations that the kernel can enforce.
func resources(to *specs.LinuxResources, r v1.Resources, can cgroups.Support) {
	limit, reserved := r.Limits, r.Reservations
	weight := uint64(max(int64(reserved.CPU), minCPUWeight))
	shares := min(weight*1024/1000, 1<<18)
	if r.CPUShares > 0 {
		shares = uint64(r.CPUShares)
		weight = (shares*1000 + 512) / 1024 // rounded, since the usual weights are small
	}
	var cpu specs.LinuxCPU
	switch {
	case can.CPU && can.Unified: // runc would turn shares into a weight that is not proportional to them
		to.Unified = map[string]string{"cpu.weight": strconv.FormatUint(min(weight, 10000), 10)}
	case can.CPU:
		cpu.Shares = &shares
	}
	if limit.CPU > 0 && can.Quota {
		cpu.Period = new(uint64(cpuPeriod))
		cpu.Quota = new(max(int64(limit.CPU)*cpuPeriod/1000, 1000)) // the kernel takes no less than 1 ms
	}
	if can.CPUSet {
		cpu.Cpus = r.CPUSet
	}
	if cpu != (specs.LinuxCPU{}) {
		to.CPU = &cpu
	}
	to.Memory = memory(limit.Memory, reserved.Memory, can)
	if limit.Pids > 0 && can.PIDs {
		to.Pids = &specs.LinuxPids{Limit: new(limit.Pids)}
	}
}

func memory(limit, reserved meta.Bytes, can cgroups.Support) *specs.LinuxMemory {
	var m specs.LinuxMemory
	if limit > 0 && can.Memory {
		m.Limit = new(int64(limit))
		if can.Swap {
			m.Swap = new(int64(limit)) // memory and swap together: no swap
		}
	}
	if can.ReservedMemory && (reserved > 0 || !can.Unified) {
		// Version 1 reclaims memory first from groups that use more than they have reserved, and takes a group without a reservation for one that
		// has reserved everything. 1 byte means none; 0 would be left out.
		m.Reservation = new(max(int64(reserved), 1))
	}
	if m == (specs.LinuxMemory{}) {
		return nil
	}
	return &m
}

// oomScore makes the kernel kill tasks before the node's own processes, and those with a reservation or with data last.
// It lasts until the node has measured the task.
func oomScore(t *v1.TaskTemplate) int {
	if t.Resources.Reservations.Memory > 0 || t.WritesStorage() {
		return int(shortage.ScoreProtected)
	}
	return int(shortage.ScoreOrdinary)
}

// ProcessLimits are what this process can give to tasks.
type ProcessLimits struct {
	// OpenFiles is what Docker allows, or less if this process may have less itself.
	OpenFiles uint64
	// NoCore is the limit on core files under which there is none. It is 1: too small for a core file, and the only limit with which the kernel
	// does not start a program of core_pattern either, which ignores 0. It is 0 where this process is limited to that and cannot raise it, as in a
	// container without CAP_SYS_RESOURCE.
	NoCore uint64
}

// ReadProcessLimits looks at the limits of this process.
func ReadProcessLimits() ProcessLimits {
	l := ProcessLimits{OpenFiles: 1024}
	var own unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &own); err == nil {
		l.OpenFiles = min(own.Max, 524288)
	}
	err := unix.Getrlimit(unix.RLIMIT_CORE, &own)
	if err == nil && (own.Max > 0 || unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{Max: 1}) == nil) {
		l.NoCore = 1
	}
	return l
}

// rlimits returns the ulimits of a task, and as many open files as Docker gives: with the kernel's own limit nginx has 1024 connections, and few
// programs raise it. A task with Secrets writes no core file, which would contain them, unless it asks for one.
func rlimits(in Input) []specs.POSIXRlimit {
	all := []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Soft: in.Limits.OpenFiles, Hard: in.Limits.OpenFiles}}
	sources, _ := in.Task.Template.Sources()
	secret := slices.ContainsFunc(sources, func(k meta.Key) bool { return k.Kind == v1.SecretKind.Name })
	if _, asked := in.Task.Template.Ulimits["core"]; secret && !asked {
		all = append(all, specs.POSIXRlimit{Type: "RLIMIT_CORE", Soft: in.Limits.NoCore, Hard: in.Limits.NoCore})
	}
	for _, name := range meta.SortedKeys(in.Task.Template.Ulimits) {
		l := in.Task.Template.Ulimits[name]
		limit := specs.POSIXRlimit{Type: "RLIMIT_" + strings.ToUpper(name), Soft: uint64(l.Soft), Hard: uint64(l.Hard)} // -1 becomes the kernel's infinity
		if name == "nofile" {
			all[0] = limit
		} else {
			all = append(all, limit)
		}
	}
	return all
}
