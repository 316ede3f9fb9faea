package gauge

import (
	"bytes"
	"iter"
	"os"
	"slices"
	"strconv"
)

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// Size returns the memory of a process as the kernel counts it when it chooses one to kill.
func Size(pid int) int64 { return withSwap(read(procFile(pid, "status")), "\nVmRSS:") }

// Private returns the anonymous memory of a process. After a fork, it shares some of that with its relatives.
func Private(pid int) int64 { return withSwap(read(procFile(pid, "status")), "\nRssAnon:") }

// Held returns the anonymous memory of some processes, with swap. A page that they share counts once.
func Held(pids []int) int64 {
	var sum, largest int64
	for _, pid := range pids {
		n := Private(pid)
		sum, largest = sum+n, max(largest, n)
	}
	const negligible = 4 << 20
	if sum-largest < negligible { // they cannot share more, and for the exact figure the kernel visits every page
		return sum
	}
	sum = 0
	for _, pid := range pids {
		sum += proportional(pid)
	}
	return sum
}

// proportional is like Private, but divides each page among those that have it. That needs Linux 5.3.
func proportional(pid int) int64 {
	const label = "\nPss_Anon:"
	totals := read(procFile(pid, "smaps_rollup"))
	if !bytes.Contains(totals, []byte(label)) {
		return Private(pid)
	}
	return (field(totals, label) + field(totals, "\nSwapPss:")) << 10
}

func withSwap(status []byte, label string) int64 {
	return (field(status, label) + field(status, "\nVmSwap:")) << 10
}

// MajorFaults returns how often a process has had to fetch a page.
func MajorFaults(pid int) int64 {
	_, faults := parseStat(read(procFile(pid, "stat")))
	return faults
}

// IsStarved reports whether a process waits for a disk, and has hardly any page of a file left. One that reads through a
// large mapped file does not count, however little it keeps of it: it would wait on a healthy machine, too.
func (r *Readers) IsStarved(pid int) bool {
	const plenty = 32 << 20
	if field(read(procFile(pid, "status")), "\nRssFile:")<<10 >= plenty {
		return false
	}
	threads, _ := os.ReadDir(procFile(pid, "task"))
	waits := slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		isBlocked, _ := parseStat(read(procFile(pid, "task/"+thread.Name()+"/stat")))
		return isBlocked
	})
	return waits && !r.has(pid, readsMappedData)
}

func parseStat(stat []byte) (isBlocked bool, majorFaults int64) {
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]) // after the name, which may contain anything
	if len(fields) < 10 {
		return false, 0
	}
	return string(fields[0]) == "D", field(fields[9], "")
}

// SetOOMScore sets what the kernel adds to the size of a process, in thousandths of the memory.
func SetOOMScore(pid, score int) {
	_ = os.WriteFile(procFile(pid, "oom_score_adj"), []byte(strconv.Itoa(score)), 0) // it may have ended
}

// OOMScore returns what SetOOMScore sets, or 0 if the process has ended.
func OOMScore(pid int) int { return int(field(read(procFile(pid, "oom_score_adj")), "")) }

// Written returns the bytes that a process and its ended children have written to disks.
func Written(pid int) int64 { return field(read(procFile(pid, "io")), "\nwrite_bytes:") }

// openFiles yields the paths in /proc of the files that a process has open. They can be hundreds of thousands, just
// when memory is short.
func openFiles(pid int) iter.Seq[string] {
	return func(yield func(string) bool) {
		dir, err := os.Open(procFile(pid, "fd"))
		if err != nil {
			return
		}
		defer dir.Close()
		for err == nil {
			var names []string
			names, err = dir.Readdirnames(256)
			for _, name := range names {
				if !yield(dir.Name() + "/" + name) {
					return
				}
			}
		}
	}
}

// CountOpenFiles returns how many files a process has open.
func CountOpenFiles(pid int) (n int64) {
	for range openFiles(pid) {
		n++
	}
	return n
}
