package leases

import (
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Enforce kills a process, the first one of a container, when the lease in a file has expired or the file is gone. All other processes of the
// container end with it. Enforce returns when the process has exited.
func Enforce(path string, pid int) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(process) }()
	var written []*ExclusiveMount
	defer func() {
		for _, w := range written {
			w.Close()
		}
	}()
	for {
		l, err := read(path)
		if written == nil {
			for _, at := range l.Mounts {
				written = append(written, OpenMount(at, SyncMount, AbortMount))
			}
		}
		if err != nil || l.Until <= BootTime() {
			return killProcess(process, written)
		}
		if err := sleepUntil(l.Until); err != nil {
			return errors.Join(err, killProcess(process, written))
		}
	}
}

// killProcess kills a process, and aborts its writes that the server has not received yet, since another node may write there next.
func killProcess(process int, written []*ExclusiveMount) error {
	if err := unix.PidfdSendSignal(process, unix.SIGKILL, nil, 0); errors.Is(err, unix.ESRCH) {
		return nil
	} else if err != nil {
		return err
	}
	ended := func() bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(process), Events: unix.POLLIN}}, 0) // its files are closed when it exits
		return n > 0
	}
	var all sync.WaitGroup
	for _, w := range written {
		all.Go(func() {
			_ = w.Flush(ended, killTimeout, flushLimit)
			_ = unix.Unmount(w.at, unix.MNT_FORCE|unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		})
	}
	all.Wait()
	return nil
}

// killTimeout is how long a killed process and the server may take. A process that waits for the server does not exit until its writes are aborted.
// After flushLimit nothing more is tried.
const killTimeout, flushLimit = time.Second, time.Minute

// sleepUntil waits for a time of CLOCK_BOOTTIME. Go's own timers stop while the machine is suspended.
func sleepUntil(at time.Duration) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return err
	}
	timer := os.NewFile(uintptr(fd), "timer")
	defer func() { _ = timer.Close() }()
	if err := unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}, nil); err != nil {
		return err
	}
	_, err = timer.Read(make([]byte, 8))
	return err
}
