package bundles

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

// watchMounts calls changed when something is mounted or unmounted on this machine, until ctx ends: a stick covers the watched directory
// without a change in it. Where the kernel cannot report mounts it does nothing.
func watchMounts(ctx context.Context, changed func()) {
	// Not os.Open: Go would poll the file, too, and the kernel reports each change once.
	table, err := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(table)
	ended, end, err := os.Pipe()
	if err != nil {
		return
	}
	defer ended.Close()
	context.AfterFunc(ctx, func() { _ = end.Close() })
	changed() // something may have been mounted before
	for {
		fds := []unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}, {Fd: int32(ended.Fd()), Events: unix.POLLIN}}
		_, err := unix.Poll(fds, -1)
		if err != nil && err != unix.EINTR || fds[1].Revents != 0 {
			return
		}
		if fds[0].Revents != 0 {
			changed()
		}
	}
}
