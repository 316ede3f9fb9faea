package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
)

const (
	versionEnv = "WARREN_COMPANION_VERSION"
	lockFD     = 3        // exec.Cmd gives this number to the first of ExtraFiles
	maxLogSize = 64 << 10 // bytes; the file is in memory
)

// Process is the daemon that this process runs as.
type Process struct{ lock *os.File }

// Attach must be called first by a daemon. It fails in a process that was not started as one by warren.
func Attach() (*Process, error) {
	if _, ok := os.LookupEnv(versionEnv); !ok {
		return nil, errors.New("this part of warren is started by `warren run`")
	}
	syscall.CloseOnExec(lockFD) // processes started by this one must not keep the lock
	signal.Ignore(syscall.SIGHUP)
	return &Process{os.NewFile(lockFD, "lock")}, nil
}

// Ready tells warren that the daemon is ready.
func (s *Process) Ready() error {
	text, err := json.Marshal(record{os.Getpid(), os.Getenv(versionEnv)})
	if err == nil {
		_, err = s.lock.WriteAt(text, 0)
	}
	if err != nil {
		return fmt.Errorf("report readiness: %w", err)
	}
	return nil
}

// Write appends to the log of the daemon, and truncates it first if it has become long.
func (s *Process) Write(line []byte) (int, error) {
	if at, err := os.Stderr.Stat(); err == nil && at.Size() > maxLogSize {
		_ = os.Stderr.Truncate(0)
	}
	return os.Stderr.Write(line)
}

// filesEnv is the number of descriptors that a daemon inherits besides the lock.
const filesEnv = "WARREN_COMPANION_FILES"

// dupFiles returns copies of Files for the new process. Files are descriptors and not os.Files because Go would poll an open socket, and wake warren
// up for each packet that the daemon gets.
func (p Program) dupFiles() (out []*os.File, err error) {
	for _, fd := range p.Files {
		dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			err = unix.SetNonblock(dup, false) // so that Go does not poll this one either
		}
		if err != nil {
			osfile.CloseAll(out)
			return nil, fmt.Errorf("pass file descriptor %d: %w", fd, err)
		}
		out = append(out, os.NewFile(uintptr(dup), strconv.Itoa(fd)))
	}
	return out, nil
}

// inheritedFiles keeps the files of this daemon open while it runs. The next warren looks for them at their numbers, which other files would get if
// Go closed them as unused.
var inheritedFiles []*os.File

// Files returns the files that the process inherited by Program.Files.
func (s *Process) Files() []*os.File {
	n, _ := strconv.Atoi(os.Getenv(filesEnv))
	out := make([]*os.File, n)
	for i := range out {
		unix.CloseOnExec(lockFD + 1 + i)
		out[i] = os.NewFile(uintptr(lockFD+1+i), "inherited")
	}
	inheritedFiles = append(inheritedFiles, out...)
	return out
}

// Files returns the first n files that a running daemon inherited, so that a warren that has not started it can pass them on to the next one. It
// needs Linux 5.6.
func Files(runDir, name string, n int) (out []int, err error) {
	r, ok := readRecord(runDir, name)
	if !ok || !Running(runDir, name) {
		return nil, fmt.Errorf("warren %s is not running", name)
	}
	process, err := unix.PidfdOpen(r.PID, 0)
	if err != nil {
		return nil, fmt.Errorf("open warren %s: %w", name, err)
	}
	defer unix.Close(process)
	for i := range n {
		fd, err := unix.PidfdGetfd(process, lockFD+1+i, 0)
		if err != nil {
			for _, fd := range out {
				_ = unix.Close(fd)
			}
			return nil, fmt.Errorf("get file descriptor %d of warren %s: %w", i, name, err)
		}
		out = append(out, fd)
	}
	return out, nil
}

// Dup returns another descriptor of a socket, for a process that is to listen in place of this one.
func Dup(c syscall.Conn) (fd int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	if e := raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) }); e != nil {
		return -1, e
	}
	return fd, err
}
