package gauge

import (
	"bufio"
	"fmt"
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

// OpenFiles returns the paths in /proc of the files that a process has open.
func OpenFiles(pid int) []string {
	dir, err := os.Open(procFile(pid, "fd"))
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(0)
	for i, name := range names {
		names[i] = dir.Name() + "/" + name
	}
	return names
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
