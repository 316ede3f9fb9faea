package release

import (
	"fmt"
	"syscall"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/diskhealth"
)

// checkRoom returns an error if a program would fill the disk of a directory, which the node and its tasks need more.
func checkRoom(dir string, size int64) error {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	if needed := size + 2*diskhealth.MinFree; int64(disk.Bavail)*disk.Bsize < needed {
		return fmt.Errorf("no room for the program: the data directory needs %s free", v1.Size(meta.Bytes(needed)))
	}
	return nil
}
