// Package daemon runs small processes of warren's own program beside it: `warren wg`, `dns` and `ingress`. They do what must go on while warren is
// killed, restarted or upgraded.
//
// A daemon holds a lock on a file in RUN/companions while it runs. It inherits the lock from the warren that starts it, so that there is never more
// than one, and a later warren finds it by that. The file has its process ID and version.
package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
)

// Program describes a daemon.
type Program struct {
	Name    string // it is started as `warren NAME`
	Command string // takes the place of NAME there, for a daemon of which a node has several
	RunDir  string // of the node
	Args    []string
	Env     []string // NAME=VALUE; of warren's own environment only PATH is passed on
	// Files are additional descriptors that it inherits, like sockets that must stay open when it exits.
	Files []int
	// Version is compared by Ensure, which replaces a daemon of another version. If it is empty, any version will do.
	Version string
	// OnRunning, if set, is called with the process ID of the running daemon, perhaps repeatedly.
	OnRunning func(pid int)
}

// record is what a daemon writes to its lock file when it is ready.
type record struct {
	PID     int    `json:"pid"`
	Version string `json:"version"`
}

const (
	readyTimeout = 20 * time.Second // a small machine may be busy while it boots
	stopTimeout  = 5 * time.Second  // then SIGKILL
	pollInterval = 10 * time.Millisecond
	dirName      = "companions"
)

func lockPath(runDir, name string) string { return filepath.Join(runDir, dirName, name) }

// LogPath returns the path of a daemon's log. The file is in memory and stays small.
func LogPath(runDir, name string) string { return lockPath(runDir, name) + ".log" }

// Ensure starts the daemon if necessary, and returns when it is ready. It reports whether it was started, or replaced.
func (p Program) Ensure(ctx context.Context) (started bool, err error) {
	if err := os.MkdirAll(filepath.Join(p.RunDir, dirName), 0o700); err != nil {
		return false, fmt.Errorf("start warren %s: %w", p.Name, err)
	}
	for {
		lock, err := tryLock(p.RunDir, p.Name)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			r, err := p.waitReady(ctx)
			if err == nil && p.Version != "" && r.Version != p.Version {
				if err := Stop(ctx, p.RunDir, p.Name); err != nil {
					return false, err
				}
				continue
			}
			if err == nil && p.OnRunning != nil {
				p.OnRunning(r.PID)
			}
			return started, err
		}
		if err == nil && started {
			err = errors.Join(errors.New("it exited immediately"+p.logTail()), lock.Close())
		}
		if err != nil {
			return false, fmt.Errorf("start warren %s: %w", p.Name, err)
		}
		err = KillOrphans(ctx, p.RunDir, p.Name)
		if err == nil {
			err = p.start(lock)
		}
		err = errors.Join(err, lock.Close())
		if started = true; err != nil {
			return false, fmt.Errorf("start warren %s: %w", p.Name, err)
		}
	}
}

// tryLock opens the lock file of a daemon and locks it. It returns EWOULDBLOCK while the daemon runs.
func tryLock(runDir, name string) (*os.File, error) {
	f, err := os.OpenFile(lockPath(runDir, name), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// start runs the program with the lock as descriptor 3. The lock is released when the last process that has the descriptor exits, which is the
// daemon.
func (p Program) start(lock *os.File) error {
	if err := lock.Truncate(0); err != nil {
		return err
	}
	out, err := os.OpenFile(LogPath(p.RunDir, p.Name), os.O_CREATE|os.O_APPEND|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	files, err := p.dupFiles()
	if err != nil {
		return err
	}
	defer osfile.CloseAll(files)
	cmd := exec.Command("/proc/self/exe", append([]string{cmp.Or(p.Command, p.Name)}, p.Args...)...) // this program, even if its file was replaced
	cmd.Args[0] = "warren"
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), versionEnv + "=" + p.Version, filesEnv + "=" + strconv.Itoa(len(files))}, p.Env...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", out, out
	cmd.ExtraFiles = append([]*os.File{lock}, files...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals from warren's terminal are not for it
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }()
	return nil
}

// waitReady returns the record of a daemon once it is ready. It fails if the daemon exits before that.
func (p Program) waitReady(ctx context.Context) (record, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for {
		r, ok := readRecord(p.RunDir, p.Name)
		if ok {
			return r, nil
		}
		if !Running(p.RunDir, p.Name) {
			return r, fmt.Errorf("warren %s exited before it was ready%s", p.Name, p.logTail())
		}
		if !delay.Sleep(ctx, pollInterval) {
			return r, fmt.Errorf("wait for warren %s: %w%s", p.Name, ctx.Err(), p.logTail())
		}
	}
}

func (p Program) logTail() string {
	text, _ := os.ReadFile(LogPath(p.RunDir, p.Name))
	if len(text) == 0 {
		return ""
	}
	return "; its log: " + string(text[max(0, len(text)-500):])
}

func readRecord(runDir, name string) (r record, ok bool) {
	text, err := os.ReadFile(lockPath(runDir, name))
	return r, err == nil && json.Unmarshal(text, &r) == nil && r.PID > 0
}

// Running reports whether a daemon runs.
func Running(runDir, name string) bool {
	f, err := tryLock(runDir, name)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// Stop stops a daemon and waits until it has exited. It is no error if it does not run.
func Stop(ctx context.Context, runDir, name string) error {
	deadline := time.Now().Add(stopTimeout)
	for signal := syscall.SIGTERM; ; {
		if _, err := os.Stat(lockPath(runDir, name)); errors.Is(err, os.ErrNotExist) || !Running(runDir, name) {
			return KillOrphans(ctx, runDir, name)
		}
		if r, ok := readRecord(runDir, name); ok {
			if time.Now().After(deadline) {
				signal = syscall.SIGKILL
			}
			signalRunning(runDir, name, r.PID, signal)
		}
		if !delay.Sleep(ctx, pollInterval) {
			return fmt.Errorf("stop warren %s: %w", name, ctx.Err())
		}
	}
}

// Remove stops a daemon whose name may never be used again, and deletes its files.
func Remove(ctx context.Context, runDir, name string) error {
	if !osfile.Exists(lockPath(runDir, name)) {
		return nil
	}
	if err := Stop(ctx, runDir, name); err != nil {
		return err
	}
	return errors.Join(osfile.Remove(LogPath(runDir, name)), osfile.Remove(lockPath(runDir, name)))
}

// signalRunning checks that the daemon runs after it has opened the process, since the process ID may have been reused.
func signalRunning(runDir, name string, pid int, signal os.Signal) {
	process, err := os.FindProcess(pid)
	if err != nil {
		return
	}
	defer process.Release()
	if Running(runDir, name) {
		_ = process.Signal(signal)
	}
}

// StopAll stops all daemons of a node.
func StopAll(ctx context.Context, runDir string) error {
	files, err := os.ReadDir(filepath.Join(runDir, dirName))
	err = osfile.IgnoreMissing(err)
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return filepath.Ext(f.Name()) != "" })
	for _, f := range files {
		err = errors.Join(err, Stop(ctx, runDir, f.Name()))
	}
	return errors.Join(err, KillOrphans(ctx, runDir, ""))
}

// Wait waits until a daemon has exited, without polling. It returns nil at once if there is none.
func Wait(ctx context.Context, runDir, name string) error {
	r, ok := readRecord(runDir, name)
	if !ok {
		return nil
	}
	fd, err := unix.PidfdOpen(r.PID, 0)
	if err != nil {
		return nil // the process has exited
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that Go's poller waits for it, and not a thread
		return fmt.Errorf("wait for warren %s: %w", name, err)
	}
	process := os.NewFile(uintptr(fd), "pidfd")
	defer process.Close()
	if !Running(runDir, name) {
		return nil // the process ID may have been reused
	}
	defer context.AfterFunc(ctx, func() { _ = process.SetReadDeadline(time.Unix(1, 0)) })()
	c, err := process.SyscallConn()
	if err != nil {
		return fmt.Errorf("wait for warren %s: %w", name, err)
	}
	err = c.Read(func(fd uintptr) bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// findOrphans returns the daemons of this node whose lock file was removed with the run directory. An empty name means all daemons.
func findOrphans(runDir, name string) (pids []int) {
	if real, err := filepath.EvalSymlinks(runDir); err == nil {
		runDir = real
	}
	own, _ := os.Readlink("/proc/self/ns/net")
	all, _ := filepath.Glob("/proc/[0-9]*") // a longer pattern would list every descriptor of every process
	for _, process := range all {
		file, _ := os.Readlink(process + "/fd/" + strconv.Itoa(lockFD))
		path, deleted := strings.CutSuffix(file, " (deleted)")
		if !deleted {
			continue
		}
		space, _ := os.Readlink(process + "/ns/net") // a test or a container may have a run directory of the same name
		if filepath.Dir(path) == filepath.Join(runDir, dirName) && (name == "" || filepath.Base(path) == name) && space == own {
			if pid, err := strconv.Atoi(filepath.Base(process)); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// KillOrphans kills daemons whose lock file was removed with the run directory. They cannot be found by that any more, and hold the sockets and
// devices that their successors need. An empty name means all daemons.
func KillOrphans(ctx context.Context, runDir, name string) error {
	for pids := findOrphans(runDir, name); len(pids) > 0; pids = findOrphans(runDir, name) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		if !delay.Sleep(ctx, pollInterval) {
			return fmt.Errorf("stop earlier warren processes: %w", ctx.Err())
		}
	}
	return nil
}
