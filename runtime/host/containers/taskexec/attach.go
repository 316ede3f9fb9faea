package taskexec

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// attachID names the command that is the program of a task, so that there is only one.
const attachID = "attach"

// What is reported to the first process of a task that waits for a client: see init/init.c.
const (
	reportSignal  = syscall.Signal(64)
	reportStarted = -1
	reportKilled  = 128 + int(syscall.SIGKILL)
)

// attach starts the program of a task that waits for a client. The task ends only when the client has all output, or has gone.
func (t Tasks) attach(ctx context.Context, task string, pid int, c host.Command) (int, error) {
	first, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, fmt.Errorf("%w: %v", host.ErrNotRunning, err)
	}
	defer unix.Close(first)
	e := &execution{tasks: t, task: task, id: attachID, dir: filepath.Join(t.Dir, task, attachID), command: c, started: make(chan struct{})}
	if err = os.MkdirAll(filepath.Dir(e.dir), 0o700); err == nil {
		err = os.Mkdir(e.dir, 0o700)
	}
	if errors.Is(err, fs.ErrExist) {
		return 0, errors.New("another client is attached")
	} else if err != nil {
		return 0, fmt.Errorf("create directory: %w", err)
	}
	if err := e.start(ctx); err != nil {
		e.removeDir()
		return 0, err
	}
	report(first, reportStarted)
	code, err := e.wait(ctx)
	if err != nil {
		code = reportKilled
	}
	report(first, code)
	return code, err
}

// report fails only if the process has ended.
func report(pidfd, number int) {
	const queued = -1 // SI_QUEUE, with which the kernel passes the fields on
	_ = unix.PidfdSendSignal(pidfd, reportSignal, &unix.Siginfo{Signo: int32(reportSignal), Errno: int32(number), Code: queued}, 0)
}

// endWaiting ends a task whose client was attached to an earlier run of this node.
func endWaiting(pid int) {
	if first, err := unix.PidfdOpen(pid, 0); err == nil {
		report(first, reportKilled)
		_ = unix.Close(first)
	}
}
