package shortage

import (
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const mebibyte = 1 << 20

// thresholds divide what is free of a resource.
type thresholds struct {
	floor   int64 // below it, the others are about to run out
	warning int64 // below it, the node warns; 0 for never
	depth   int64 // how much of what was taken last decides who is growing
	fastest int64 // about the most that a task can take in a second

	// A task goes on for stopTime after it was chosen. The node acts that much sooner, but by at most maxOverrun, since
	// a burst may end in time.
	stopTime   time.Duration
	maxOverrun int64
}

// thresholdsOf returns those of a resource of a size.
func thresholdsOf(r v1.SharedResource, size int64) thresholds {
	switch r {
	case v1.SharedMemory: // What is free is also the page cache. With less, programs may wait for their own code.
		floor := clamp(size/20, 32*mebibyte, 128*mebibyte)
		return thresholds{floor: floor, depth: 4 * floor, fastest: 2048 * mebibyte, maxOverrun: floor / 8}
	case v1.SharedDisk: // Half of the floor is above the level at which the store refuses new objects.
		floor := min(64*mebibyte, size/16)
		return thresholds{floor: floor, depth: floor / 2, fastest: 8192 * mebibyte, // each core fills the page cache with gigabytes
			warning: clamp(size/10, 2*floor, 2048*mebibyte), stopTime: 50 * time.Millisecond, maxOverrun: 2 * floor}
	case v1.SharedInodes: // Files take as long to count as to create, and the flood goes on meanwhile.
		floor := min(clamp(size/20, 4000, 20000), size/4)
		return thresholds{floor: floor, depth: floor / 2, fastest: 100_000,
			warning: 2 * floor, stopTime: time.Second, maxOverrun: size}
	}
	return thresholds{floor: size / 8, depth: size / 4, fastest: 20_000}
}

// step is the smallest change of the level that is worth a measurement.
func (t thresholds) step() int64 { return max(t.floor/8, 2) }

// stepAt is the change that is worth a measurement when so much is free. The further from the floor, the fewer.
func (t thresholds) stepAt(free int64) int64 { return max(t.step(), (free-t.floor)/4) }

// isStorage reports whether a resource stays taken when the task that took it has stopped.
func isStorage(r v1.SharedResource) bool { return r == v1.SharedDisk || r == v1.SharedInodes }

// count writes an amount of a resource as a number, like 36Mi.
func count(r v1.SharedResource, n int64) string {
	if r == v1.SharedMemory || r == v1.SharedDisk {
		return v1.Size(meta.Bytes(max(n, 0) / mebibyte * mebibyte))
	}
	return strconv.FormatInt(max(n, 0), 10)
}

var units = map[v1.SharedResource]string{
	v1.SharedMemory:    "of memory",
	v1.SharedDisk:      "of disk space",
	v1.SharedInodes:    "inodes",
	v1.SharedProcesses: "processes and threads",
	v1.SharedFiles:     "open files",
}

// amount writes an amount of a resource with its unit, like 36Mi of memory.
func amount(r v1.SharedResource, n int64) string { return count(r, n) + " " + units[r] }

// at writes the place of a resource, if it has one.
func at(path string) string {
	if path == "" {
		return ""
	}
	return " at " + path
}

func clamp[T int64 | time.Duration](n, least, most T) T { return min(max(n, least), most) }
