package blocks

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// What an index takes in memory, apart from the blobs.
const (
	blockMemory = 1
	groupMemory = groupBlocks * blockMemory
	entryMemory = 300
	usualPath   = 50
)

// SpillTo lets the indexes of this process keep their hashes in a nameless file in a directory, once these take a 32nd
// of the machine's memory. Reserve returns an error if there is no room for n more bytes.
func SpillTo(dir string, reserve func(n int64) error) {
	blobs.mu.Lock()
	defer blobs.mu.Unlock()
	blobs.budget, blobs.limit, blobs.reserve = MemoryLimit()/4, 2*MemoryLimit(), reserve
	blobs.create = func() (*os.File, error) { return tempFile(dir) }
}

// memory estimates what an entry takes in an index, without its blocks.
func (e *Entry) memory() int64 {
	n := entryMemory + len(e.Path) + len(e.Link) + len(e.Target)
	for name, value := range e.Xattrs {
		n += 200 + len(name) + len(value)
	}
	return int64(n)
}

// MemoryLimit returns the most memory that an index and its sink may take on this machine.
func MemoryLimit() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad pointer
	return int64(info.Totalram) * int64(info.Unit) / 8
}

func tooLarge(limit int64, sink Overhead) error {
	return fmt.Errorf("%w, which is enough for about %d GiB or %d thousand files; split the volume or add memory",
		ErrTooLarge, limit/(blockMemory+sink.PerBlock)*Size>>30, limit/(entryMemory+usualPath+sink.PerFile)/1000)
}
