package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// Editor is used if neither VISUAL nor EDITOR is set.
const Editor = "notepad"

var resize os.Signal // there is none

// Signals are the signals that exec passes on to the command in a task, by the names that they have there.
var Signals = map[os.Signal]string{os.Interrupt: "SIGINT", windows.SIGTERM: "SIGTERM"}

// Edit returns the command that opens a file in an editor, which may be written with flags.
func Edit(editor, file string) *exec.Cmd {
	cmd := Command(editor)
	cmd.Args = append(cmd.Args, file)
	return cmd
}

// Command returns the command for a program that may be written with flags.
func Command(line string) *exec.Cmd {
	words, err := windows.DecomposeCommandLine(strings.TrimSpace(line))
	if _, missing := exec.LookPath(line); missing == nil || err != nil || len(words) == 0 { // a path with spaces and without quotes
		words = []string{line}
	}
	return exec.Command(words[0], words[1:]...)
}

// Detach keeps the signals of the terminal, such as that of Ctrl-C, from a command that is not started yet.
func Detach(c *exec.Cmd) {
	c.SysProcAttr = &windows.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
}

// Lock waits until nobody else has locked the directory, by a file in it. Closing the result unlocks it.
func Lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, ".lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, &windows.Overlapped{}); err != nil {
		_ = f.Close()
		return nil, &os.PathError{Op: "lock", Path: dir, Err: err}
	}
	return f, nil
}

// TryLock takes a lock file without waiting, and unlock removes it. The file of a killed process locks nothing.
func TryLock(path string) (unlock func(), err error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	const unshared = 0
	h, err := windows.CreateFile(name, windows.GENERIC_WRITE, unshared, nil, windows.OPEN_ALWAYS,
		windows.FILE_FLAG_DELETE_ON_CLOSE, 0)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, ErrLocked
	}
	if err != nil {
		return nil, &os.PathError{Op: "lock", Path: path, Err: err}
	}
	return func() { _ = windows.CloseHandle(h) }, nil
}
