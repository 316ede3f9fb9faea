// Package mounts turns the mounts of a task into files and directories on this machine.
package mounts

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/embedded"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/sources"
	"warren.io/warren/runtime/host/containers/taskexec"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/shares"
)

// Maker makes the mounts of the containers of one host.
type Maker struct {
	Paths     layout.Paths
	NodeName  string
	Log       logr.Logger
	Emit      func(host.Event)
	Sources   sources.Store
	HostPaths *HostPaths
	Shares    *shares.Supervisor
	Volumes   *volumes.Store
	// ReadPart returns a blob of an image that a task mounts.
	ReadPart func(digest.Digest) ([]byte, error)

	makingEmptyDir sync.Mutex // sidecars start at the same time
}

// Set is what the mounts of a task have become on this machine.
type Set struct {
	List  []specs.Mount
	files []hostFile // to be verified and closed
}

// Verify makes sure, before its program starts, that a container has mounted the files that were opened for it.
func (m *Set) Verify(tasks taskexec.Tasks, s host.State) error {
	for _, f := range m.files {
		if err := f.verify(tasks, s); err != nil {
			return err
		}
	}
	return nil
}

// Close closes those files.
func (m *Set) Close() {
	for _, f := range m.files {
		_ = f.Close()
	}
}

// Make makes what the mounts of a task need. Nothing is made if a hostPath is not allowed.
func (mk *Maker) Make(ctx context.Context, t host.Task, usr specs.User, rootfs []mount.Mount) (*Set, error) {
	m := &Set{List: append(apiSocketMounts(mk.Paths, t), dockerSocketMounts(mk.Paths, t)...)}
	err := mk.mountHostPaths(m, t)
	if err == nil {
		for i := range t.Template.Mounts {
			if x := &t.Template.Mounts[i]; x.Tmpfs != nil {
				m.List = append(m.List, runtimespec.Tmpfs(x, t.Template.Resources.Limits.Memory, usr))
			}
		}
		var files []specs.Mount
		files, err = mk.Sources.Write(t, usr)
		m.List = append(m.List, files...)
	}
	if err == nil {
		err = mk.Shares.Open(ctx, t, usr, m.bindShare)
	}
	if err == nil {
		err = mk.mountVolumes(m, t, usr, func(x *v1.Mount, dir string) error { return mk.fillVolume(ctx, t, x, usr, rootfs, dir) })
	}
	if err == nil {
		err = mk.mountEmptyDirs(m, t)
	}
	if err == nil {
		err = mk.mountLargeUploads(m, t, usr)
	}
	if err == nil {
		err = applyFSGroup(&t.Template, m.List, emptyDirsOf(mk.Paths, t))
	}
	if err == nil && slices.ContainsFunc(m.List, func(x specs.Mount) bool { return x.Destination == localTime }) {
		err = redirectLocalTime(ctx, rootfs)
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// keep takes over the open source of a mount, and returns its path.
func (m *Set) keep(f *os.File, of *v1.Mount) (string, error) {
	file := hostFile{f, of.Target()}
	m.files = append(m.files, file)
	return file.source()
}

func (m *Set) bindShare(of *v1.Mount, f *os.File) error {
	from, err := m.keep(f, of)
	if err != nil {
		return err
	}
	bind := runtimespec.Bind(from, of.Target(), runtimespec.Access(of.ReadOnly))
	bind.Options = append(bind.Options, shares.BindOptions(of.Share.Options)...)
	m.List = append(m.List, bind)
	return nil
}

// hostFile is a file or directory of this machine that a task mounts.
type hostFile struct {
	*os.File
	target string // in the task
}

func (mk *Maker) mountHostPaths(made *Set, t host.Task) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.HostPath == "" {
			continue
		}
		if m.ReadsTimeZone() {
			made.List = append(made.List, timeZoneMounts(m)...)
			continue
		}
		open := mk.HostPaths.Open
		if slices.Contains(t.CreateHostPaths, m.HostPath) {
			open = mk.HostPaths.OpenOrCreate
		}
		f, err := open(m.HostPath)
		if err != nil {
			return err
		}
		from, err := made.keep(f, m)
		if err != nil {
			return err
		}
		made.List = append(made.List, runtimespec.BindHostPath(from, m.Target(), m.ReadOnly))
	}
	return nil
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
func (mk *Maker) mountVolumes(made *Set, t host.Task, usr specs.User, fill func(m *v1.Mount, dir string) error) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Volume == "" || m.Share != nil {
			continue
		}
		at := slices.IndexFunc(t.Volumes, func(v host.Volume) bool { return v.Name == m.Volume })
		if at < 0 {
			return fmt.Errorf("volume %s is not on this node", m.Volume)
		}
		v, isFilled := t.Volumes[at], false
		from, err := mk.Volumes.Provide(v, func(dir string) error {
			isFilled = true
			if err := fill(m, dir); err != nil {
				return err
			}
			return ownNew(dir, v, writerOf(&t.Template, usr))
		})
		if err == nil {
			err = mk.follow(t, m, v, usr, isFilled)
		}
		if err == nil && !m.ReadOnly {
			err = ownEmpty(from, v, writerOf(&t.Template, usr))
		}
		if err != nil {
			return err
		}
		_ = os.Mkdir(filepath.Join(from, "../../kept"), 0o700) // deleting the volume then needs no free block
		made.List = append(made.List, runtimespec.Bind(from, m.Target(), runtimespec.Access(m.ReadOnly)))
	}
	return nil
}

// fillVolume gives a new volume its first content: its seed, or else what the image has at the path.
func (mk *Maker) fillVolume(ctx context.Context, t host.Task, m *v1.Mount, usr specs.User, rootfs []mount.Mount, dir string) error {
	var err error
	what := "its seed"
	switch {
	case m.Seed.Follow:
		err = mk.fillFromUpload(t, m, usr, dir)
	case m.Seed.Secret != "":
		err = mk.Sources.Seed(t, m, usr, dir)
	case !m.NoCopy:
		what = "what the image has there"
		err = copyDir(ctx, rootfs, m.Target(), dir)
	}
	if err != nil {
		return fmt.Errorf("fill it with %s: %w", what, err)
	}
	return nil
}

func apiSocketMounts(p layout.Paths, t host.Task) []specs.Mount {
	if !t.Template.APISocket {
		return nil
	}
	return []specs.Mount{runtimespec.Bind(apiSocketDir(p.TaskFiles(t.Name)), path.Dir(v1.APISocketPath), "ro")}
}

// timeZoneMounts returns the mount of a file with the node's time zone. Many machines lack /etc/timezone, or have a
// directory there that Docker made. The task then keeps the file of its image.
func timeZoneMounts(m *v1.Mount) []specs.Mount {
	if info, err := os.Stat(m.HostPath); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return []specs.Mount{runtimespec.BindHostPath(resolveExisting(m.HostPath), m.Target(), true)}
}

// With CVE-2026-64600, whoever can read a file on XFS and write to that file system can alter the file. So of the files
// that a task gets without any permission, it sees only copies in the run directory.

// CopySharedFiles gives a container its own init and time zone, if it mounts them.
func (mk *Maker) CopySharedFiles(t host.Task, s *specs.Spec, initProgram string) error {
	isTimeZone := map[string]bool{}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		isTimeZone[m.Target()] = m.ReadsTimeZone()
	}
	for i := range s.Mounts {
		m := &s.Mounts[i]
		if m.Source != initProgram && !isTimeZone[m.Destination] {
			continue
		}
		own := filepath.Join(mk.Paths.TaskFiles(t.Name), fmt.Sprint("copy-", i))
		if err := embedded.CopyUnshared(m.Source, own); err != nil {
			return fmt.Errorf("copy %s for the task: %w", m.Source, err)
		}
		m.Source = own
	}
	return nil
}
