package blocks

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A copy passes through more data than a small machine has memory. These functions keep it from pushing what tasks use
// out of the page cache. They only give advice, so they ignore errors.

// readUncached is like f.ReadAt, but drops the pages that were not cached before. Readahead has to be off.
func readUncached(f *os.File, data []byte, at int64) (int, error) {
	page := os.Getpagesize()
	cached := cachedPages(f, at, len(data))
	n, err := f.ReadAt(data, at)
	for first, i := 0, 0; i <= len(cached); i++ {
		if i < len(cached) && cached[i]&1 == 0 {
			continue
		}
		if i > first {
			_ = unix.Fadvise(fd(f), at+int64(first*page), int64((i-first)*page), unix.FADV_DONTNEED)
		}
		first = i + 1
	}
	return n, err
}

// cachedPages returns what mincore says about a range of a file, or nil.
func cachedPages(f *os.File, at int64, length int) []byte {
	mapped, err := unix.Mmap(fd(f), at, length, unix.PROT_NONE, unix.MAP_SHARED)
	if err != nil {
		return nil
	}
	defer unix.Munmap(mapped) //nolint:errcheck // it was just mapped
	pages := make([]byte, (length-1)/os.Getpagesize()+1)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(unsafe.SliceData(mapped))), uintptr(length), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return nil
	}
	return pages
}

func disableReadahead(f *os.File) { _ = unix.Fadvise(fd(f), 0, 0, unix.FADV_RANDOM) }

// writeOut writes a range of a file to the disk, and drops it. It returns the errors that the wait consumes.
func writeOut(f *os.File, at, length int64) error {
	err := unix.SyncFileRange(fd(f), at, length, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	_ = unix.Fadvise(fd(f), at, length, unix.FADV_DONTNEED)
	return err
}

// maxUnwritten bounds what the sync of a task finds queued ahead of it, to about twice as much.
const maxUnwritten = 4 << 20

// writeBehind counts the bytes that were written to a file that nobody reads soon.
type writeBehind int

// wrote now and then waits for the earlier bytes, drops them, and starts to write the later ones.
// The wait consumes the errors of these writes, so it returns them.
func (w *writeBehind) wrote(f *os.File, n int) error {
	if *w += writeBehind(n); *w < maxUnwritten {
		return nil
	}
	*w = 0
	err := unix.SyncFileRange(fd(f), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
	_ = unix.Fadvise(fd(f), 0, 0, unix.FADV_DONTNEED)
	return err
}
