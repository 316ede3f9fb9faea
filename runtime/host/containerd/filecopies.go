package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
)

// With CVE-2026-64600, whoever can read a file on XFS and write to that file system can alter the file. So of the files
// that a task gets without any permission, it sees only copies in the run directory.

// copySharedFiles gives a container its own init and time zone, if it mounts them.
func (h *Host) copySharedFiles(t host.Task, s *specs.Spec) error {
	isTimeZone := map[string]bool{}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		isTimeZone[m.Target()] = m.ReadsTimeZone()
	}
	for i := range s.Mounts {
		m := &s.Mounts[i]
		if m.Source != h.programs.init && !isTimeZone[m.Destination] {
			continue
		}
		own := filepath.Join(h.paths.TaskFiles(t.Name), fmt.Sprint("copy-", i))
		if err := copyUnshared(m.Source, own); err != nil {
			return fmt.Errorf("copy %s for the task: %w", m.Source, err)
		}
		m.Source = own
	}
	return nil
}

// runcOffXFS returns the runc to use. It runs inside each container for a moment, where /proc shows its file. A copy
// costs megabytes, so only XFS gets one.
func runcOffXFS(p programs, copies string) (string, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(p.runc, &disk); err != nil || disk.Type != unix.XFS_SUPER_MAGIC {
		return p.runc, err
	}
	if err := makeProgramDir(copies); err != nil {
		return "", err
	}
	runc := filepath.Join(copies, filepath.Base(p.dir), "runc")
	if osfile.Exists(runc) {
		return runc, nil
	}
	if err := os.MkdirAll(filepath.Dir(runc), 0o700); err != nil {
		return "", err
	}
	return runc, copyUnshared(p.runc, runc)
}

// RuncCopyError returns why runc has to run from XFS, or nil.
func (h *Host) RuncCopyError() error { return h.runcCopyErr }

// makeProgramDir makes a directory that is not on XFS, and from which programs can run: /run is often noexec.
func makeProgramDir(dir string) error {
	var disk unix.Statfs_t
	if err := errors.Join(os.MkdirAll(dir, 0o700), unix.Statfs(dir, &disk)); err != nil {
		return err
	}
	if disk.Type != unix.XFS_SUPER_MAGIC && disk.Flags&unix.ST_NOEXEC == 0 {
		return nil
	}
	return os.NewSyscallError("mount", unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0700"))
}

// copyUnshared writes the bytes itself, since io.Copy may let both files share their blocks.
func copyUnshared(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	// A program cannot run while a child that was forked meanwhile has it open for writing.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	partial := to + ".partial"
	if err := errors.Join(os.WriteFile(partial, content, 0o600), os.Chmod(partial, info.Mode().Perm())); err != nil {
		_ = os.Remove(partial) // it may have taken the last free memory of /run
		return err
	}
	return os.Rename(partial, to)
}
