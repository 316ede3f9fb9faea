package cgroups

import (
	"sync"

	"golang.org/x/sys/unix"
)

// polled has the descriptors of Poll by path. Opening a file of the kernel costs several times as much as reading it.
var polled = struct {
	sync.Mutex
	fds    map[string]int
	buffer [4096]byte
}{fds: map[string]int{}}

// Poll returns the first 4 KiB of a file in /proc or of a control group, or nil. The file stays open, so this is for
// the few that are read for as long as the process runs.
func Poll(path string) []byte {
	polled.Lock()
	defer polled.Unlock()
	for range 2 { // the group may have been removed and made again
		fd, ok := polled.fds[path]
		if !ok {
			var err error
			if fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
				return nil
			}
			polled.fds[path] = fd
		}
		if n, err := unix.Pread(fd, polled.buffer[:], 0); err == nil {
			return append([]byte(nil), polled.buffer[:n]...)
		}
		_ = unix.Close(fd)
		delete(polled.fds, path)
	}
	return nil
}
