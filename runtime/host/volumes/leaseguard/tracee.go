package leaseguard

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// tracee is a process that dies with the calling thread, and notices as little of that as possible.
type tracee struct {
	pid, pidfd int
	// isInit is set if it is the first of a PID namespace, with which all others end. Otherwise its children are traced, too.
	isInit    bool
	isTraced  bool
	isLeaving bool // each thread is released at its next stop
}

func openTracee(pid int) (*tracee, error) {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil, os.NewSyscallError("pidfd_open", err)
	}
	return &tracee{pid: pid, pidfd: pidfd, isInit: lastOfStatus(pid, "NSpid") == "1"}, nil
}

// lastOfStatus returns the last word of a line in /proc/PID/status, or "".
func lastOfStatus(pid int, key string) string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // the process may have ended
	for line := range strings.Lines(string(status)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == key+":" {
			return words[len(words)-1]
		}
	}
	return ""
}

func ptrace(request, tid int, data uintptr) error {
	if _, _, errno := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(tid), 0, data, 0, 0); errno != 0 {
		return os.NewSyscallError("ptrace", errno)
	}
	return nil
}

func (t *tracee) seize() error {
	options := uintptr(unix.PTRACE_O_EXITKILL)
	if !t.isInit {
		options |= unix.PTRACE_O_TRACEFORK | unix.PTRACE_O_TRACEVFORK | unix.PTRACE_O_TRACECLONE
	}
	err := ptrace(unix.PTRACE_SEIZE, t.pid, options)
	t.isTraced = err == nil
	return err
}

// follow begins to release the process, or seizes it again. It gets away at a fault, and at an exec in a second thread.
func (t *tracee) follow(wanted bool) {
	switch {
	case wanted && !t.isTraced && !t.hasExited():
		_ = t.seize() // it is tried again at the next call
	case !wanted && !t.isLeaving:
		t.isLeaving = true
		_ = ptrace(unix.PTRACE_INTERRUPT, t.pid, 0) // it may have ended
	}
}

// stopsAtOnce keeps a flood of signals from holding up the renewal of the guard's timer.
const stopsAtOnce = 100

// resume lets threads go on that have stopped for their tracer. It reports whether more may be waiting.
func (t *tracee) resume() (more bool) {
	for range stopsAtOnce {
		var status unix.WaitStatus
		tid, err := unix.Wait4(-1, &status, unix.WALL|unix.WNOHANG, nil)
		if errors.Is(err, unix.ECHILD) {
			t.isTraced = false
		}
		if tid <= 0 {
			return false
		}
		if status.Stopped() {
			request, signal := t.answer(tid, status)
			_ = ptrace(request, tid, uintptr(signal)) // it may have been killed meanwhile
		}
	}
	return true
}

// answer returns how a stopped thread goes on as it would without a tracer.
func (t *tracee) answer(tid int, status unix.WaitStatus) (request int, deliver unix.Signal) {
	event, signal := int(status>>16), status.StopSignal()
	if event == 0 {
		deliver = signal
	}
	isJobControl := event == unix.PTRACE_EVENT_STOP && signal != unix.SIGTRAP
	switch {
	case t.isLeaving:
		return unix.PTRACE_DETACH, deliver
	case isJobControl:
		return unix.PTRACE_LISTEN, 0
	case t.isInit && isFatalFault(tid, deliver): // while it is traced, it would survive that, and fault again for ever
		return unix.PTRACE_DETACH, deliver
	}
	return unix.PTRACE_CONT, deliver
}

var faults = []unix.Signal{unix.SIGSEGV, unix.SIGBUS, unix.SIGILL, unix.SIGFPE, unix.SIGTRAP, unix.SIGSYS}

// isFatalFault reports whether a signal is that of a fault, for which a thread has no handler.
func isFatalFault(tid int, signal unix.Signal) bool {
	if !slices.Contains(faults, signal) {
		return false
	}
	caught, _ := strconv.ParseUint(lastOfStatus(tid, "SigCgt"), 16, 64)
	return caught&(1<<(signal-1)) == 0
}

func (t *tracee) hasExited() bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(t.pidfd), Events: unix.POLLIN}}, 0)
	return n > 0
}

func (t *tracee) kill() { _ = unix.PidfdSendSignal(t.pidfd, unix.SIGKILL, nil, 0) } // it may have ended
