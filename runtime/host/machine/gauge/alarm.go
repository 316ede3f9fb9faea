package gauge

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// reclaimWindow is the least time between two reports of reclaim. It is the shortest that all kernels accept.
const reclaimWindow = 500 * time.Millisecond

// WatchReclaim notifies a channel whenever the kernel has to free memory, until ctx ends. That is normal, and it is how
// a shortage begins. On a kernel that does not tell, it returns at once.
func WatchReclaim(ctx context.Context, alarm chan<- struct{}) {
	source, err := openStallTrigger()
	if err != nil {
		source, err = openPressureLevel()
	}
	if err != nil {
		return
	}
	defer unix.Close(int(source.Fd))
	r, w, err := os.Pipe()
	if err != nil {
		return
	}
	defer r.Close()
	context.AfterFunc(ctx, func() { _ = w.Close() })
	for ctx.Err() == nil {
		fds := []unix.PollFd{source, {Fd: int32(r.Fd()), Events: unix.POLLIN}}
		if _, err := unix.Poll(fds, -1); err != nil || fds[0].Revents == 0 {
			continue // interrupted
		}
		if source.Events == unix.POLLIN {
			_, _ = unix.Read(int(source.Fd), make([]byte, 8)) // resets the counter
		}
		chans.Notify(alarm)
		delay.Sleep(ctx, reclaimWindow)
	}
}

// openStallTrigger asks for pressure stall information. A millisecond of it is no trouble yet, but is the first sign.
func openStallTrigger() (unix.PollFd, error) {
	fd, err := unix.Open("/proc/pressure/memory", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return unix.PollFd{}, err
	}
	if _, err = unix.Write(fd, fmt.Appendf(nil, "some 1000 %d\x00", reclaimWindow.Microseconds())); err != nil {
		_ = unix.Close(fd)
	}
	return unix.PollFd{Fd: int32(fd), Events: unix.POLLPRI}, err
}

// openPressureLevel asks version 1 of control groups.
func openPressureLevel() (unix.PollFd, error) {
	root := cgroups.MemoryRoot()
	level, err := os.Open(filepath.Join(root, "memory.pressure_level"))
	if err != nil {
		return unix.PollFd{}, err
	}
	defer level.Close()
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return unix.PollFd{}, err
	}
	request := fmt.Appendf(nil, "%d %d low,hierarchy", fd, level.Fd())
	if err = os.WriteFile(filepath.Join(root, "cgroup.event_control"), request, 0); err != nil {
		_ = unix.Close(fd)
	}
	return unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}, err
}

// WriteAlarm reports the next write to some file systems. It costs writers nothing while it is not armed.
type WriteAlarm struct{ file *os.File }

// OpenWriteAlarm returns an alarm that notifies a channel until ctx ends. Before Linux 5.1 it never does.
func OpenWriteAlarm(ctx context.Context, alarm chan<- struct{}) WriteAlarm {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_REPORT_FID|unix.FAN_NONBLOCK|unix.FAN_CLOEXEC, unix.O_RDONLY)
	if err != nil {
		return WriteAlarm{}
	}
	a := WriteAlarm{os.NewFile(uintptr(fd), "fanotify")}
	context.AfterFunc(ctx, func() { _ = a.file.Close() })
	go func() {
		for events := make([]byte, 4096); ; {
			if _, err := a.file.Read(events); err != nil {
				return
			}
			a.mark(unix.FAN_MARK_FLUSH, 0, "/")
			chans.Notify(alarm)
		}
	}()
	return a
}

// Arm adds the file system of a directory, until the next alarm.
func (a WriteAlarm) Arm(dir string) {
	a.mark(unix.FAN_MARK_ADD, unix.FAN_MODIFY|unix.FAN_CREATE|unix.FAN_ONDIR, dir)
}

func (a WriteAlarm) mark(action uint, events uint64, dir string) {
	conn, err := a.file.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Control(func(fd uintptr) { // not every file system can be marked
		_ = unix.FanotifyMark(int(fd), action|unix.FAN_MARK_FILESYSTEM, events, unix.AT_FDCWD, dir)
	})
}
