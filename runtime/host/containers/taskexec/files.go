package taskexec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/treetar"
)

// ReadFiles implements host.TaskExec. It needs no program in the task, and sees its mounts.
func (t Tasks) ReadFiles(ctx context.Context, task, name string, to io.Writer) error {
	return fileError("read "+task+":"+name, t.readFiles(ctx, task, name, to))
}

func (t Tasks) readFiles(ctx context.Context, task, name string, to io.Writer) error {
	s, err := t.State(task)
	if err != nil {
		return err
	}
	dir, base := path.Split(path.Clean("/" + name))
	if strings.HasSuffix(name, "/") || base == "" { // the directory that a link leads to, not the link
		dir, base = path.Clean("/"+name), "."
	}
	root, err := t.openDir(s, dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	return treetar.Pack(ctx, root, base, to)
}

// WriteFiles implements host.TaskExec. The files belong to the user that the task runs as.
func (t Tasks) WriteFiles(ctx context.Context, task, name, base string, from io.Reader) error {
	return fileError("write "+task+":"+name, t.writeFiles(task, name, base, from))
}

func (t Tasks) writeFiles(task, name, base string, from io.Reader) error {
	s, err := t.State(task)
	if err != nil {
		return err
	}
	p, err := procfs.NewProc(s.PID)
	var owner procfs.ProcStatus
	if err == nil {
		owner, err = p.NewStatus()
	}
	if err != nil {
		return fmt.Errorf("%w: %v", host.ErrNotRunning, err)
	}
	dst := path.Clean("/" + name)
	if strings.HasSuffix(name, "/") && dst != "/" {
		dst += "/"
	}
	dir, file, err := treetar.Target(dst, base, func(p string) bool {
		root, err := t.openDir(s, p)
		if err == nil {
			_ = root.Close()
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	root, err := t.openDir(s, dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	return treetar.Unpack(root, file, from, treetar.Options{Own: true, UID: int(owner.UIDs[1]), GID: int(owner.GIDs[1])})
}

func (t Tasks) openDir(s host.State, name string) (*os.Root, error) {
	fd, err := t.OpenFile(s, name, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fd) }()
	return os.OpenRoot("/proc/self/fd/" + strconv.Itoa(fd))
}

// OpenFile opens a path as a task sees it, for unix.O_PATH. It follows the task's links, but never out of its root.
func (t Tasks) OpenFile(s host.State, name string, flags uint64) (int, error) {
	proc := "/proc/" + strconv.Itoa(s.PID)
	top, err := unix.Open(proc+"/root", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("%w: open its root: %v", host.ErrNotRunning, err)
	}
	defer func() { _ = unix.Close(top) }()
	// Another process may have got the PID since we learned it. What was opened must be the task's.
	if groups, err := os.ReadFile(proc + "/cgroup"); err != nil || !bytes.Contains(groups, []byte(t.Group(s.Name)+"\n")) {
		return -1, host.ErrNotRunning
	}
	fd, err := unix.Openat2(top, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | flags,
		Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return fd, nil
}

// fileError says what is wrong with a path in a task.
func fileError(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EROFS):
		err = host.ErrReadOnly
	case errors.Is(err, fs.ErrNotExist):
		err = host.ErrNoFile
	}
	if p, ok := errors.AsType[*fs.PathError](err); ok { // its path would be one of ours
		err = p.Err
	}
	return fmt.Errorf("%s: %w", what, err)
}

// findUser finds a user as a task has them now. It may have made some since it started.
func (t Tasks) findUser(s host.State, spec string) (specs.User, error) {
	if u, ok := runtimespec.NumericUser(spec); ok {
		return u, nil
	}
	root, err := t.OpenFile(s, "/", unix.O_DIRECTORY)
	if err != nil {
		return specs.User{}, err
	}
	defer func() { _ = unix.Close(root) }()
	return runtimespec.LookUpUser(fmt.Sprintf("/proc/self/fd/%d", root), spec)
}

// hasUnreadablePasswd reports whether runc must be kept from the /etc/passwd that a task has now.
func hasUnreadablePasswd(s host.State) bool {
	return runtimespec.HasUnreadablePasswd(fmt.Sprintf("/proc/%d/root", s.PID))
}

// CheckProgram looks for the program of a process as runc does. Where runc finds our init instead, a mistake gets the same error in this way.
func (t Tasks) CheckProgram(s host.State, p *specs.Process) error {
	name := runtimespec.UserArgs(p.Args)[0]
	if !runtimespec.RunsInit(p.Args) || v1.RefersToPrivate(name) { // only init knows such a name
		return nil
	}
	if strings.Contains(name, "/") {
		if !path.IsAbs(name) {
			name = path.Join(p.Cwd, name)
		}
		if err := t.checkExecutable(s, name); err != nil {
			return fmt.Errorf("exec: %q: %w", name, err)
		}
		return nil
	}
	for _, v := range p.Env {
		if dirs, ok := strings.CutPrefix(v, "PATH="); ok {
			for _, dir := range filepath.SplitList(dirs) {
				if t.checkExecutable(s, path.Join("/", dir, name)) == nil {
					return nil
				}
			}
		}
	}
	return fmt.Errorf("exec: %q: executable file not found in $PATH", name)
}

func (t Tasks) checkExecutable(s host.State, name string) error {
	fd, err := t.OpenFile(s, name, 0)
	if errors.Is(err, unix.ELOOP) && strings.HasPrefix(name, "/proc/") { // only the task may follow a link like /proc/1/root
		return nil
	}
	if err != nil {
		if p, ok := errors.AsType[*fs.PathError](err); ok {
			p.Op = "stat"
		}
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	var info unix.Stat_t
	switch err := unix.Fstat(fd, &info); {
	case err != nil:
		return err
	case info.Mode&unix.S_IFMT == unix.S_IFDIR:
		return unix.EISDIR
	case info.Mode&0o111 == 0:
		return unix.EACCES
	}
	return nil
}
