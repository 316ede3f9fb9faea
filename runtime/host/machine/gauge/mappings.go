package gauge

import (
	"bufio"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// largeMapping is the size from which a mapped file can keep its reader waiting on a healthy machine.
	largeMapping = 32 << 20
	// leastInUse is what a random reader keeps of a file. It is little, since what the kernel reads ahead fills the
	// page cache without being mapped. A machine that thrashes soon drops all of a file that nobody reads.
	leastInUse = 256 << 10
	// probeTime is how long a measurement waits for the mappings of a process.
	probeTime = 50 * time.Millisecond
)

// Readers knows which processes read through large mapped files. It is not safe for concurrent use.
type Readers struct {
	probes map[int]*probe // by PID
}

type probe struct{ isBusy, isReader atomic.Bool }

// has returns the last answer of check for a process. A new one may take long: the kernel visits every page, under a
// lock that the process may hold while it waits for a disk.
func (r *Readers) has(pid int, check func(pid int) bool) bool {
	const maxProbes = 1024 // processes come and go
	if r.probes == nil || len(r.probes) > maxProbes {
		r.probes = map[int]*probe{}
	}
	if r.probes[pid] == nil {
		r.probes[pid] = &probe{}
	}
	p := r.probes[pid]
	if p.isBusy.CompareAndSwap(false, true) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			p.isReader.Store(check(pid))
			p.isBusy.Store(false)
		}()
		select {
		case <-done:
		case <-time.After(probeTime):
		}
	}
	return p.isReader.Load()
}

// readsMappedData reports whether a process is using a large mapped file other than its program and its libraries.
func readsMappedData(pid int) bool {
	smaps, err := os.Open(procFile(pid, "smaps"))
	if err != nil {
		return false
	}
	defer smaps.Close()
	for path, f := range mappedFiles(smaps) {
		isDataInUse := !f.isCode && f.resident >= leastInUse
		if isDataInUse && f.size >= largeMapping && sizeOnDisk(procFile(pid, "root/"+path)) >= largeMapping {
			return true
		}
	}
	return false
}

// sizeOnDisk is 0 for shared memory. Databases such as LMDB map much more than their file has.
func sizeOnDisk(path string) int64 {
	var fs unix.Statfs_t
	info, err := os.Stat(path)
	if err != nil || unix.Statfs(path, &fs) != nil || fs.Type == unix.TMPFS_MAGIC {
		return 0
	}
	return info.Size()
}

// mappedFile is the sum of the mappings of a file in one process.
type mappedFile struct {
	size, resident int64
	isCode         bool
}

// mappedFiles returns the files in /proc/PID/smaps by their paths below the root. Package procfs has only the sums of
// all mappings.
func mappedFiles(smaps io.Reader) map[string]*mappedFile {
	files := map[string]*mappedFile{}
	var current *mappedFile
	for lines := bufio.NewScanner(smaps); lines.Scan(); {
		first, rest, _ := strings.Cut(lines.Text(), " ")
		switch {
		case !strings.HasSuffix(first, ":"): // RANGE PERMISSIONS OFFSET DEVICE INODE PATH
			current = nil
			if _, path, isFile := strings.Cut(rest, " /"); isFile {
				if files[path] == nil {
					files[path] = &mappedFile{isCode: isRuntimeFile(path)}
				}
				permissions, _, _ := strings.Cut(rest, " ")
				current = files[path]
				current.isCode = current.isCode || strings.Contains(permissions, "x")
			}
		case current == nil:
		case first == "Size:":
			current.size += field(lines.Bytes(), first) << 10
		case first == "Rss:":
			current.resident += field(lines.Bytes(), first) << 10
		case first == "Anonymous:": // private copies, which are a part of Rss
			current.resident -= field(lines.Bytes(), first) << 10
		}
	}
	return files
}

// isRuntimeFile reports whether a file has Java's classes or the C library's locales, which are mapped like data.
func isRuntimeFile(path string) bool {
	return strings.HasSuffix(path, "/lib/modules") || strings.HasSuffix(path, "/locale-archive")
}
