package gauge

import (
	"context"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// releasing has the directories for which freeEOFBlocks is running.
var releasing sync.Map

// ReleasePreallocation has a nearly full XFS give up what it has set aside for growing files. That can be as much as the
// files have, and would get their task stopped although its writes would succeed. The kernel waits for busy files and
// for a frozen disk, but the caller only for a limited time.
func ReleasePreallocation(dir string, limit time.Duration) {
	const nearlyFull = 512 << 20 // well above the level at which a task is stopped
	var fs unix.Statfs_t
	isXFS := unix.Statfs(dir, &fs) == nil && fs.Type == unix.XFS_SUPER_MAGIC
	if !isXFS || int64(fs.Bavail)*fs.Bsize >= min(nearlyFull, int64(fs.Blocks)*fs.Bsize/2) {
		return
	}
	if _, isRunning := releasing.LoadOrStore(dir, true); isRunning {
		return
	}
	ctx, done := context.WithTimeout(context.Background(), limit)
	go func() {
		defer done()
		defer releasing.Delete(dir)
		freeEOFBlocks(dir)
	}()
	<-ctx.Done()
}

func freeEOFBlocks(dir string) {
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()
	const command, evenIfDirty = 0x8080583a, 1 // XFS_IOC_FREE_EOFBLOCKS, XFS_EOF_FLAGS_SYNC
	request := struct {
		version, flags uint32
		_              [15]uint64
	}{version: 1, flags: evenIfDirty}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, f.Fd(), command, uintptr(unsafe.Pointer(&request))) // or else the space counts as used
}
