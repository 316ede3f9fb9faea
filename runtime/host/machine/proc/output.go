package proc

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/idle"
)

// Output has the pipes through which a process writes to another. Nothing is read from them.
type Output struct{ pipes []int }

// OpenOutput opens the standard output and error of writer, as far as they are pipes that reader has. The writer's other
// pipes are left alone, since one more reader would keep SIGPIPE from it.
func OpenOutput(writer, reader int) *Output {
	var wanted []string
	for _, fd := range []int{1, 2} {
		if name, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", writer, fd)); strings.HasPrefix(name, "pipe:") {
			wanted = append(wanted, name)
		}
	}
	o := &Output{}
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", reader))
	if err != nil {
		return o
	}
	defer dir.Close()
	numbers, _ := dir.Readdirnames(0)
	for _, number := range slices.Backward(numbers) { // a shared shim has hundreds, and the newest tend to come last
		if len(wanted) == 0 {
			break
		}
		file := filepath.Join(dir.Name(), number)
		name, _ := os.Readlink(file)
		if !slices.Contains(wanted, name) {
			continue
		}
		wanted = slices.DeleteFunc(wanted, func(other string) bool { return other == name })
		if fd, err := unix.Open(file, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
			o.pipes = append(o.pipes, fd)
		}
	}
	return o
}

// Watch calls stuck whenever a pipe may be full, until ctx ends or no pipe has a writer, and then closes the pipes. The
// kernel has no event for a full pipe. So it waits for output, and then looks once, after up to an interval.
func (o *Output) Watch(ctx context.Context, interval time.Duration, stuck func()) {
	for len(o.pipes) > 0 {
		_ = await(ctx, unix.EPOLLIN, o.pipes...) // after a failure, it only looks more often
		if !idle.Wait(ctx, interval) {
			break
		}
		o.pipes = slices.DeleteFunc(o.pipes, closeIfUnused)
		if slices.ContainsFunc(o.pipes, mayBeFull) {
			stuck()
		}
	}
	for _, fd := range o.pipes {
		_ = unix.Close(fd)
	}
}

// closeIfUnused closes a pipe that has no writer, and reports whether it did.
func closeIfUnused(pipe int) bool {
	fds := []unix.PollFd{{Fd: int32(pipe)}}
	if _, err := unix.Poll(fds, 0); err != nil || fds[0].Revents&unix.POLLHUP == 0 {
		return false
	}
	_ = unix.Close(pipe)
	return true
}

// mayBeFull allows for writes that leave half of each page of a pipe unused.
func mayBeFull(pipe int) bool {
	unread, _ := unix.IoctlGetUint32(pipe, unix.TIOCINQ)
	size, err := unix.FcntlInt(uintptr(pipe), unix.F_GETPIPE_SZ, 0)
	return err == nil && int(unread) > size/3
}
