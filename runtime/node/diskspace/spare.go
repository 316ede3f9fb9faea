package diskspace

import (
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/machine/shortage"
)

// otherWrites is what others may write between a call of Spare and the write that relies on it.
const otherWrites = 4 << 20

// Spare returns how many bytes of images the disk of the data directory can take, and still count as having room and
// leave tasks their share. It is negative if that is exceeded.
func (m *Monitor) Spare() int64 {
	var disk unix.Statfs_t
	_ = unix.Statfs(m.Dir, &disk) // free copes with a failure
	share := shortage.ShareOfTasks(v1.SharedDisk, int64(disk.Blocks)*disk.Bsize)
	return free(m.Dir) - max(2*minFree, share+otherWrites)
}
