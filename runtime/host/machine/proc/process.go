package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/idle"
)

// pollInterval is the time between two looks at a process without a pidfd, as before Linux 5.3.
const pollInterval = 5 * time.Second

// Process is a process. Another one that gets its PID is not mistaken for it.
type Process struct {
	pid   int
	start string
}

// Find returns the process that has a PID now.
func Find(pid int) Process {
	s, _ := readStat(strconv.Itoa(pid))
	return Process{pid, s.field(fieldStart)}
}

// Wait waits until the process is dead. It returns false if ctx ends first.
func (p Process) Wait(ctx context.Context) bool {
	if pidfd, err := unix.PidfdOpen(p.pid, 0); err == nil {
		defer unix.Close(pidfd)
		for !p.IsDead() && await(ctx, unix.EPOLLIN, pidfd) == nil {
		}
	}
	return p.poll(ctx)
}

func (p Process) poll(ctx context.Context) bool {
	for !p.IsDead() {
		if !idle.Wait(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// IsDead reports whether nothing is left of the process but, at most, its exit code.
func (p Process) IsDead() bool {
	s, gone := p.stat()
	return gone || s.field(fieldState) == "Z" && s.field(fieldThreads) == "1"
}

// HasEnded reports whether the process will never run its program again. It need not be dead: the first process of a
// container waits in the kernel until all others are reaped, also those whose parent is outside.
func (p Process) HasEnded() bool {
	s, gone := p.stat()
	if !s.isExiting() {
		return gone
	}
	dir := fmt.Sprintf("%d/task/", p.pid)
	threads, err := os.ReadDir("/proc/" + dir)
	for _, t := range threads {
		if s, gone := readStat(dir + t.Name()); !gone && !s.isExiting() {
			return false
		}
	}
	return err == nil || isGone(err)
}

// ExitCode returns how a process has ended, as a shell would. It is known until the parent has asked for it.
func (p Process) ExitCode() (code int, known bool) {
	if !p.HasEnded() {
		return 0, false
	}
	s, _ := p.stat()
	n, err := strconv.Atoi(s.field(fieldExit))
	if err != nil {
		return 0, false
	}
	status := syscall.WaitStatus(n)
	if status.Signaled() {
		return 128 + int(status.Signal()), true
	}
	return status.ExitStatus(), true
}

func (p Process) stat() (s stat, gone bool) {
	s, gone = readStat(strconv.Itoa(p.pid))
	if s != nil && p.start != "" && s.field(fieldStart) != p.start {
		return nil, true
	}
	return s, gone
}

// stat has the fields of /proc/PID/stat after the name. The package procfs omits the exit code.
type stat []string

// Fields of stat, numbered as in proc_pid_stat(5).
const (
	fieldState   = 3
	fieldFlags   = 9
	fieldThreads = 20
	fieldStart   = 22
	fieldExit    = 52
)

// readStat reads the file in a directory of /proc. A failure need not mean that the process is gone.
func readStat(dir string) (s stat, gone bool) {
	data, err := os.ReadFile("/proc/" + dir + "/stat")
	if err != nil {
		return nil, isGone(err)
	}
	return strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:])), false
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) }

func (s stat) field(number int) string {
	if number-fieldState >= len(s) {
		return ""
	}
	return s[number-fieldState]
}

func (s stat) isExiting() bool {
	const exiting = 0x4 // PF_EXITING
	flags, _ := strconv.ParseUint(s.field(fieldFlags), 10, 64)
	return flags&exiting != 0
}
