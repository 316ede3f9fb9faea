package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/roots"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/containerd/taskexec"
	"warren.io/warren/runtime/host/shares"
	"warren.io/warren/runtime/nodesettings"
)

// taskMounts is what the mounts of a task have become on this machine.
type taskMounts struct {
	list  []specs.Mount
	files []hostFile // to be verified and closed
}

func (m *taskMounts) close() {
	for _, f := range m.files {
		_ = f.Close()
	}
}

// makeMounts makes what the mounts of a task need. Nothing is made if a hostPath is not allowed.
func (h *Host) makeMounts(ctx context.Context, t host.Task, usr specs.User, rootfs []mount.Mount) (*taskMounts, error) {
	m := &taskMounts{list: apiSocketMounts(h.paths, t)}
	err := h.mountHostPaths(m, t)
	if err == nil {
		for i := range t.Template.Mounts {
			if x := &t.Template.Mounts[i]; x.Tmpfs != nil {
				m.list = append(m.list, runtimespec.Tmpfs(x, t.Template.Resources.Limits.Memory, usr))
			}
		}
		var files []specs.Mount
		files, err = h.sources.Write(t, usr)
		m.list = append(m.list, files...)
	}
	if err == nil {
		err = h.shares.Open(ctx, t, usr, m.bindShare)
	}
	if err == nil {
		err = h.mountVolumes(m, t, func(x *v1.Mount, dir string) error { return h.fillVolume(ctx, t, x, usr, rootfs, dir) })
	}
	if err == nil {
		err = h.mountEmptyDirs(m, t)
	}
	if err == nil {
		err = applyFSGroup(&t.Template, m.list, emptyDirsOf(h.paths, t))
	}
	if err != nil {
		m.close()
		return nil, err
	}
	return m, nil
}

// keep takes over the open source of a mount, and returns its path.
func (m *taskMounts) keep(f *os.File, of *v1.Mount) (string, error) {
	file := hostFile{f, of.Target()}
	m.files = append(m.files, file)
	return file.source()
}

func (m *taskMounts) bindShare(of *v1.Mount, f *os.File) error {
	from, err := m.keep(f, of)
	if err != nil {
		return err
	}
	bind := runtimespec.Bind(from, of.Target(), runtimespec.Access(of.ReadOnly))
	bind.Options = append(bind.Options, shares.BindOptions(of.Share.Options)...)
	m.list = append(m.list, bind)
	return nil
}

// hostFile is a file or directory of this machine that a task mounts.
type hostFile struct {
	*os.File
	target string // in the task
}

func (e *env) mountHostPaths(made *taskMounts, t host.Task) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.HostPath == "" {
			continue
		}
		if m.ReadsTimeZone() {
			made.list = append(made.list, timeZoneMounts(m)...)
			continue
		}
		open := e.openHostPath
		if slices.Contains(t.CreateHostPaths, m.HostPath) {
			open = e.openOrCreateHostPath
		}
		f, err := open(m.HostPath)
		if err != nil {
			return err
		}
		from, err := made.keep(f, m)
		if err != nil {
			return err
		}
		made.list = append(made.list, runtimespec.BindHostPath(from, m.Target(), m.ReadOnly))
	}
	return nil
}

// openHostPath opens a file or directory of the machine if this node allows it.
func (e *env) openHostPath(name string) (*os.File, error) {
	name = path.Clean(name)
	for _, allowed := range e.cfg.AllowedPaths.Or(e.cfg.HostPaths) {
		rest, below := strings.CutPrefix(name+"/", strings.TrimSuffix(allowed, "/")+"/")
		if !below {
			continue
		}
		fd, err := openBelow(allowed, strings.TrimSuffix(rest, "/"))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("hostPath %s %w on node %s", name, errNoHostPath, e.cfg.NodeName)
		case errors.Is(err, unix.EXDEV):
			return nil, fmt.Errorf("%w: a link in hostPath %s points outside %s, which is what node %s allows", errInvalid, name, allowed, e.cfg.NodeName)
		case err != nil:
			return nil, fmt.Errorf("open hostPath %s: %w", name, err)
		}
		return os.NewFile(uintptr(fd), name), nil
	}
	return nil, fmt.Errorf("%w: node %s does not allow hostPath %s; %s", errInvalid, e.cfg.NodeName, name,
		nodesettings.HostPathHint(e.cfg.NodeName, name))
}

// openBelow opens a path without leaving top. The operator of this machine has chosen top, but not what is in it.
func openBelow(top, rest string) (int, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS}
	if top == "/" {
		how.Resolve = unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS
	}
	dir, err := unix.Open(top, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil || rest == "" {
		return dir, err
	}
	defer func() { _ = unix.Close(dir) }()
	return unix.Openat2(dir, rest, &how)
}

// source returns where the file is now, without links. Somebody may still put a link there before runc mounts it: see verify.
func (f hostFile) source() (string, error) {
	return os.Readlink(fmt.Sprintf("/proc/self/fd/%d", f.Fd()))
}

// verify makes sure, before its program starts, that a task has mounted what was opened.
func (f hostFile) verify(tasks taskexec.Tasks, s host.State) error {
	var want, got unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &want); err != nil {
		return err
	}
	fd, err := tasks.OpenFile(s, f.target, 0)
	if err != nil {
		return fmt.Errorf("check mount %s: %w", f.target, err)
	}
	err = unix.Fstat(fd, &got)
	_ = unix.Close(fd)
	if err != nil || got.Dev != want.Dev || got.Ino != want.Ino {
		return fmt.Errorf("hostPath %s was replaced while it was being mounted", f.Name())
	}
	return nil
}

// mountVolumes adds the volumes of a task to its mounts. It calls fill for those that have never had data.
func (h *Host) mountVolumes(made *taskMounts, t host.Task, fill func(m *v1.Mount, dir string) error) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Volume == "" || m.Share != nil {
			continue
		}
		at := slices.IndexFunc(t.Volumes, func(v host.Volume) bool { return v.Name == m.Volume })
		if at < 0 {
			return fmt.Errorf("volume %s is not on this node", m.Volume)
		}
		from, err := h.volumes.Provide(t.Volumes[at], func(dir string) error { return fill(m, dir) })
		if err != nil {
			return err
		}
		_ = os.Mkdir(filepath.Join(from, "../../kept"), 0o700) // deleting the volume then needs no free block
		made.list = append(made.list, runtimespec.Bind(from, m.Target(), runtimespec.Access(m.ReadOnly)))
	}
	return nil
}

// fillVolume gives a new volume its first content: its seed, or else what the image has at the path.
func (h *Host) fillVolume(ctx context.Context, t host.Task, m *v1.Mount, usr specs.User, rootfs []mount.Mount, dir string) error {
	var err error
	what := "its seed"
	if m.Seed.Secret != "" {
		err = h.sources.Seed(t, m, usr, dir)
	} else if !m.NoCopy {
		what = "what the image has there"
		err = roots.CopyDir(ctx, rootfs, m.Target(), dir)
	}
	if err != nil {
		return fmt.Errorf("fill it with %s: %w", what, err)
	}
	return nil
}
