//go:build !windows

package system

import (
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// Editor is used if neither VISUAL nor EDITOR is set.
const Editor = "vi"

const resize = unix.SIGWINCH

// Signals are the signals that exec passes on to the command in a task, by the names that they have there.
var Signals = map[os.Signal]string{unix.SIGINT: "SIGINT", unix.SIGTERM: "SIGTERM", unix.SIGHUP: "SIGHUP", unix.SIGQUIT: "SIGQUIT",
	unix.SIGUSR1: "SIGUSR1", unix.SIGUSR2: "SIGUSR2", resize: ""}

// Edit returns the command that opens a file in an editor, which may be written with flags.
func Edit(editor, file string) *exec.Cmd { return exec.Command("sh", "-c", editor+` "$1"`, "sh", file) }

// Command returns the command for a program that may be written with flags.
func Command(line string) *exec.Cmd { return exec.Command("sh", "-c", line) }

// Detach keeps the signals of the terminal, such as that of Ctrl-C, from a command that is not started yet.
func Detach(c *exec.Cmd) { c.SysProcAttr = &unix.SysProcAttr{Setsid: true} }

// Lock waits until nobody else has locked the directory. Closing the result unlocks it.
func Lock(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		_ = f.Close()
		return nil, &os.PathError{Op: "lock", Path: dir, Err: err}
	}
	return f, nil
}

// TryLock takes a lock file without waiting, and unlock removes it. The file of a killed process locks nothing.
func TryLock(path string) (unlock func(), err error) {
	const retries = 3
	return tryLock(path, retries, os.SameFile)
}

// tryLock starts again if a holder has only just removed the file. If it seems so every time, the file system has no
// stable inode numbers, and the lock counts.
func tryLock(path string, retries int, sameFile func(a, b os.FileInfo) bool) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		_ = f.Close()
		return nil, ErrLocked
	}
	opened, _ := f.Stat()
	named, _ := os.Stat(path)
	if retries > 0 && !sameFile(opened, named) {
		_ = f.Close()
		return tryLock(path, retries-1, sameFile)
	}
	unlock = func() {
		_ = os.Remove(path)
		_ = f.Close()
	}
	if err != nil {
		unlock()
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return unlock, nil
}
