package gauge

import (
	"os"
	"time"

	"warren.io/warren/runtime/host/machine/shortage"
)

// pinnedPerFile is about the size of an inode and its directory entry. The kernel counts them as cache, but cannot drop
// them while the file or socket is open.
const pinnedPerFile = 1280

// Pinned returns how much of some cache of the kernel so many open files may keep in memory.
func Pinned(cache, files int64) int64 { return min(cache, files*pinnedPerFile) }

// EstimateOpenFiles returns at least the number of files that some processes have open, without listing them.
// They may share their files, so it is limited to the number that the whole machine has open.
func EstimateOpenFiles(pids []int, machine shortage.Level) (n int64) {
	for _, pid := range pids {
		n += estimateDescriptors(pid)
	}
	return min(n, machine.Size-machine.Free)
}

func estimateDescriptors(pid int) int64 {
	if dir, err := os.Stat(procFile(pid, "fd")); err == nil && dir.Size() > 0 { // since Linux 6.2
		return dir.Size()
	}
	return field(read(procFile(pid, "status")), "\nFDSize:") // of a table that never shrinks
}

// PinnedTotal follows the cache that all tasks pin, which is too expensive to measure at each look.
type PinnedTotal struct {
	bytes, files int64
	at           time.Time
}

// pinnedStep is the change in the machine's open files that is worth a measurement.
const pinnedStep = 1024

// Update returns the total, given the number of open files of the machine. While memory is low it measures more often,
// since the kernel then drops what was only taken for pinned.
func (p *PinnedTotal) Update(now time.Time, files int64, isLow bool, measure func() int64) int64 {
	hasMoved := max(files-p.files, p.files-files) >= pinnedStep
	mayHaveShrunk := isLow && p.bytes >= pinnedStep*pinnedPerFile && now.Sub(p.at) >= shortage.Interval
	if hasMoved || mayHaveShrunk {
		*p = PinnedTotal{bytes: Pinned(measure(), files), files: files, at: now}
	}
	return p.bytes
}
