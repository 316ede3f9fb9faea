// Package gauge reads how much a machine has left of what its tasks share, and how much their processes and files take.
// What cannot be read counts as nothing.
package gauge

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/shortage"
)

// Memory returns the memory that the tasks in a tree can still get. Free swap counts, since a site may rely on it.
func Memory(tree *cgroups.Tree) shortage.Level {
	info := cgroups.Poll("/proc/meminfo")
	available := field(info, "MemAvailable:")<<10 + zfsCache(cgroups.Poll("/proc/spl/kstat/zfs/arcstats"))
	room := tree.MemoryRoom(cgroups.Room{Free: available, Limit: field(info, "MemTotal:") << 10})
	swap := field(info, "SwapFree:") << 10
	return shortage.Level{Free: room.Free + swap, Swap: swap, Size: room.Limit}
}

// SwapSize returns the size of the machine's swap space.
func SwapSize() int64 { return field(cgroups.Poll("/proc/meminfo"), "SwapTotal:") << 10 }

// zfsCache returns the memory that ZFS gives back when programs need it. MemAvailable leaves that out.
func zfsCache(stats []byte) int64 {
	value := func(name string) int64 {
		_, row, _ := bytes.Cut(stats, []byte("\n"+name+" "))
		return field(row, "4 ") // the type of a 64-bit counter
	}
	return max(value("size")-value("c_min"), 0)
}

// Processes returns how many processes and threads the tasks in a tree can still start.
func Processes(tree *cgroups.Tree) shortage.Level {
	limit := min(field(cgroups.Poll("/proc/sys/kernel/threads-max"), ""), field(cgroups.Poll("/proc/sys/kernel/pid_max"), ""))
	used := field(cgroups.Poll("/proc/loadavg"), "/") // 0.20 0.18 0.12 1/80 11206
	room := tree.PIDRoom(cgroups.Room{Free: limit - used, Limit: limit})
	return shortage.Level{Free: room.Free, Size: room.Limit}
}

// Files returns how many files the processes of the machine can still open.
func Files() shortage.Level {
	var open, unused, limit int64
	_, _ = fmt.Sscan(string(cgroups.Poll("/proc/sys/fs/file-nr")), &open, &unused, &limit)
	return shortage.Level{Free: limit - open, Size: limit}
}

// Storage returns the space and the inodes that a file system has left for users other than root.
func Storage(dir string) (space, inodes shortage.Level) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return space, inodes
	}
	space = shortage.Level{Free: int64(fs.Bavail) * fs.Bsize, Size: int64(fs.Blocks) * fs.Bsize}
	if fs.Type == unix.EXT4_SUPER_MAGIC {
		space.ForRoot = int64(fs.Bfree)*fs.Bsize - space.Free
	}
	return space, shortage.Level{Free: int64(fs.Ffree), Size: int64(fs.Files)}
}

// A machine thrashes if it reads so many pages a second again that it has just dropped, and programs wait for so many
// of them. The start of a program causes as many, but not for thrashTime. A database that is larger than the memory
// causes only the first. It also thrashes if it swaps so many pages a second.
const (
	thrashRefaults, thrashFaults = 1000, 20
	thrashTime                   = 2 * time.Second
	thrashSwaps                  = 100
)

// Thrash notices thrashing. It needs no pressure stall information, which many kernels lack.
type Thrash struct {
	refaults, faults, swaps int64
	at, since               time.Time
}

// Check reports whether the machine thrashes. It is called at each look while memory is low.
func (t *Thrash) Check(now time.Time, tree *cgroups.Tree) bool {
	if passed := now.Sub(t.at).Seconds(); passed >= 1 {
		refaults, faults := pageFaults(tree)
		isCalm := float64(refaults-t.refaults) < thrashRefaults*passed || float64(faults-t.faults) < thrashFaults*passed
		counters := read("/proc/vmstat")
		swaps := field(counters, "\npswpin") + field(counters, "\npswpout")
		isSwapping := float64(swaps-t.swaps) >= thrashSwaps*passed
		if t.at.IsZero() || isCalm && !isSwapping {
			t.since = now
		}
		t.refaults, t.faults, t.swaps, t.at = refaults, faults, swaps, now
	}
	return t.at.Sub(t.since) >= thrashTime
}

// pageFaults counts the pages that were read again, and the waits for pages. If the tasks are confined to a group that
// runs out before the machine does, what happens outside of it says nothing about them.
func pageFaults(tree *cgroups.Tree) (refaults, faults int64) {
	available := field(cgroups.Poll("/proc/meminfo"), "MemAvailable:") << 10
	if isConfined := tree.MemoryRoom(cgroups.Room{Free: available}).Free < available; isConfined {
		if refaults, faults, ok := tree.PageFaults(); ok {
			return refaults, faults
		}
	}
	counters := read("/proc/vmstat")
	refaults = field(counters, "\nworkingset_refault_file") + field(counters, "\nworkingset_refault ") // before Linux 5.9
	return refaults, field(counters, "\npgmajfault")
}

func read(file string) []byte {
	data, _ := os.ReadFile(file)
	return data
}

// field returns the number that follows a label, or 0.
func field(text []byte, label string) int64 {
	_, rest, _ := bytes.Cut(text, []byte(label))
	for word := range bytes.FieldsSeq(rest) {
		n, _ := strconv.ParseInt(string(word), 10, 64)
		return n
	}
	return 0
}
