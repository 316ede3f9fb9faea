package gauge

import (
	"bufio"
	"fmt"
	"iter"
	"os"
	"strconv"
	"strings"
)

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// Resident returns the memory of a process as the kernel counts it when it chooses one to kill, and the part that is
// not mapped from a file.
func Resident(pid int) (all, anonymous int64) {
	var size, resident, shared int64
	_, _ = fmt.Sscan(string(read(procFile(pid, "statm"))), &size, &resident, &shared)
	page := int64(os.Getpagesize())
	return resident * page, (resident - shared) * page
}

// SetOOMScore sets what the kernel adds to the size of a process, in thousandths of the memory.
func SetOOMScore(pid, score int) {
	_ = os.WriteFile(procFile(pid, "oom_score_adj"), []byte(strconv.Itoa(score)), 0) // it may have ended
}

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

// Listens reports whether other machines or tasks can connect to a TCP port in the network of a process.
func Listens(pid int) bool {
	return hasListener(procFile(pid, "net/tcp")) || hasListener(procFile(pid, "net/tcp6"))
}

func hasListener(table string) bool {
	const listen, loopback6 = "0A", "00000000000000000000000001000000"
	f, err := os.Open(table)
	if err != nil {
		return false
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Scan() // the heading
	for lines.Scan() {
		row := strings.Fields(lines.Text()) // 0: 0100007F:1F90 00000000:0000 0A ...
		if len(row) < 4 || row[3] != listen {
			break // listeners come first
		}
		address, _, _ := strings.Cut(row[1], ":")
		if !strings.HasSuffix(address, "7F") && address != loopback6 {
			return true
		}
	}
	return false
}
