package cgroups

import (
	"bytes"
	"path"
	"path/filepath"
	"slices"
	"strconv"
)

// controllerRoot returns where the hierarchy with a controller is mounted, or "".
func controllerRoot(controller string) (dir string, unified bool) {
	all, _ := hierarchies()
	if i := slices.IndexFunc(all, func(h hierarchy) bool { return slices.Contains(h.controllers, controller) }); i >= 0 {
		return all[i].dir, false
	}
	if i := slices.IndexFunc(all, func(h hierarchy) bool { return h.unified }); i >= 0 {
		return all[i].dir, true
	}
	return "", false
}

// MemoryRoot returns where version 1 of the memory controller is mounted, or "".
func MemoryRoot() string {
	if dir, unified := controllerRoot("memory"); !unified {
		return dir
	}
	return ""
}

// Room is what is left below a limit.
type Room struct{ Free, Limit int64 }

// tightest returns the least room that the groups from the parent of all tasks up to the root have, starting with that
// of the machine. A node in a container or a slice runs out there first.
func (t *Tree) tightest(room Room, root, limitFile string, used func(dir string) int64) Room {
	if root == "" {
		return room
	}
	for group := t.parent; ; group = path.Dir(group) {
		dir := filepath.Join(root, group)
		text := bytes.TrimSpace(Poll(filepath.Join(dir, limitFile)))
		if limit, err := strconv.ParseInt(string(text), 10, 64); err == nil && limit < noLimit { // "max" is no number
			if free := max(limit-used(dir), 0); free < room.Free {
				room.Free = free
			}
			room.Limit = min(room.Limit, limit)
		}
		if group == "/" {
			return room
		}
	}
}

// MemoryRoom returns the memory that all tasks together can still get, given that of the machine.
func (t *Tree) MemoryRoom(machine Room) Room {
	root, unified := controllerRoot("memory")
	file := "memory.limit_in_bytes"
	if unified {
		file = "memory.max"
	}
	return t.tightest(machine, root, file, func(dir string) int64 {
		resident, _, _ := heldMemory(dir, unified)
		return resident
	})
}

// PageFaults returns the refaults of files and the major faults of all tasks, if the kernel counts them for groups.
func (t *Tree) PageFaults() (refaults, faults int64, ok bool) {
	root, unified := controllerRoot("memory")
	stat, prefix := readKeyedInts(filepath.Join(root, t.parent), "memory.stat"), "total_"
	if unified {
		prefix = ""
	}
	refaults, ok = stat[prefix+"workingset_refault_file"]
	return refaults, stat[prefix+"pgmajfault"], ok
}

// PIDRoom is like MemoryRoom, for processes and threads.
func (t *Tree) PIDRoom(machine Room) Room {
	root, _ := controllerRoot("pids")
	return t.tightest(machine, root, "pids.max", func(dir string) int64 {
		n, _ := readInt(dir, "pids.current")
		return n
	})
}

// heldMemory returns the memory of a group that the kernel cannot drop, and what it has in swap.
func heldMemory(dir string, unified bool) (resident, swapped int64, ok bool) {
	stat := readKeyedInts(dir, "memory.stat")
	cache := kernelCache(dir, unified, stat)
	if unified {
		resident, ok = readInt(dir, "memory.current")
		swapped, _ = readInt(dir, "memory.swap.current")
		return max(resident-stat["active_file"]-stat["inactive_file"]-cache, 0), swapped, ok
	}
	resident, ok = readInt(dir, "memory.usage_in_bytes")
	return max(resident-stat["total_active_file"]-stat["total_inactive_file"]-cache, 0), stat["total_swap"], ok
}

func kernelCache(dir string, unified bool, stat map[string]int64) int64 {
	if unified {
		return stat["slab_reclaimable"]
	}
	kernel, _ := readInt(dir, "memory.kmem.usage_in_bytes") // version 1 does not say how much of it is cache
	return kernel / 2
}

// KernelCache returns the memory of a group's inodes and directory entries, which HeldMemory leaves out.
func KernelCache(group string) int64 {
	root, unified := controllerRoot("memory")
	dir := filepath.Join(root, group)
	return kernelCache(dir, unified, readKeyedInts(dir, "memory.stat"))
}

// HeldMemory returns what the end of a group's processes would free, and how many of them the kernel has killed for
// lack of memory. It reports false on a kernel without the memory controller.
func HeldMemory(group string) (bytes int64, kills int, ok bool) {
	root, unified := controllerRoot("memory")
	dir, events := filepath.Join(root, group), "memory.oom_control"
	if unified {
		events = "memory.events"
	}
	resident, swapped, ok := heldMemory(dir, unified)
	return resident + swapped, int(readKeyedInts(dir, events)["oom_kill"]), ok
}

// Threads returns the number of processes and threads in a group, or 0 if the kernel does not count them.
func Threads(group string) int64 {
	root, _ := controllerRoot("pids")
	n, _ := readInt(filepath.Join(root, group), "pids.current")
	return n
}
