package proc

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Output and Process let the kernel tell what happens to the processes of others. A wait takes no thread and no inotify
// instance, and costs nothing while nothing happens.

// await waits until one of the descriptors has had one of the events, which may be over by then.
func await(ctx context.Context, events uint32, fds ...int) error {
	set, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	_ = unix.SetNonblock(set, true) // for Go's poller; otherwise Read fails
	file := os.NewFile(uintptr(set), "epoll")
	defer file.Close()
	for _, fd := range fds {
		if err := unix.EpollCtl(set, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events}); err != nil {
			return err
		}
	}
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Now()) })()
	calls := 0
	return conn.Read(func(uintptr) bool {
		calls++
		n, _ := unix.EpollWait(set, make([]unix.EpollEvent, 1), 0)
		return n > 0 || calls > 1
	})
}

// FollowCounters calls changed once, and then after each change of a control group's file like memory.events, until ctx
// ends or the group is removed. changed may wait: later changes are merged.
func FollowCounters(ctx context.Context, path string, changed func()) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for text := make([]byte, 256); ctx.Err() == nil; {
		if _, err := unix.Pread(fd, text, 0); err != nil { // acknowledges the event
			return err
		}
		changed()
		if err := await(ctx, unix.EPOLLPRI, fd); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
