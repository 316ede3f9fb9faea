package mounts

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// Missing says which host path of a task is empty in place of its data, or returns "".
func (p *HostPaths) Missing(t host.Task) string {
	for _, name := range t.Template.DataPaths() {
		switch {
		case !p.isEmptyHostPath(name):
		case slices.Contains(t.HostData, name) && !p.hasHadHostPath(name):
			return fmt.Sprintf("the data of hostPath %s is not on this machine; restore it, or create a file there to start without it", name)
		default:
			if point := p.bareMountPoint(name); point != "" {
				return fmt.Sprintf("the disk at %s is not mounted; mount it, "+
					"or, if hostPath %s no longer needs it, remove its line from %s", point, name, p.hostDisks().known)
			}
		}
	}
	return ""
}

// isEmptyHostPath reports whether an allowed path is missing, or a directory as empty as a new file system.
func (p *HostPaths) isEmptyHostPath(name string) bool {
	f, err := p.Open(name)
	if err != nil {
		return errors.Is(err, errNoHostPath) // the start reports other errors
	}
	defer f.Close()
	dir, err := os.Open(fmt.Sprintf("/proc/self/fd/%d/", f.Fd())) // the slash keeps a FIFO from blocking
	if err != nil {
		return false
	}
	defer dir.Close()
	names, err := dir.Readdirnames(2)
	return errors.Is(err, io.EOF) || slices.Equal(names, []string{"lost+found"})
}

// bareMountPoint returns where tasks have had a disk at or above a path that is not mounted now, or "".
func (p *HostPaths) bareMountPoint(name string) string {
	// Unlike hostDisks.unmounted, this touches no other mount point, whose server may not answer. Nor does it read fstab,
	// which may list a stick that was never there.
	known, _ := readLines(p.hostDisks().known)
	for dir := resolveExisting(name); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if mounted, _ := mountinfo.Mounted(dir); mounted {
			break // the path is on this disk, whatever was above it
		}
		if slices.Contains(known, dir) {
			return dir
		}
	}
	return ""
}

// hostPathMark returns the file that exists once a task has had a host path on this machine.
func (p *HostPaths) hostPathMark(name string) string {
	return filepath.Join(p.hostPathMarks(), fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
}

func (p *HostPaths) hasHadHostPath(name string) bool {
	_, err := os.Stat(p.hostPathMark(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// Remember records that a task has its host paths on this machine. From then on they may be empty.
func (p *HostPaths) Remember(t *host.Task) {
	for _, name := range t.Template.DataPaths() {
		p.rememberHostPath(name)
	}
}

func (p *HostPaths) rememberHostPath(name string) {
	f, err := p.Open(name)
	if err != nil {
		return
	}
	_ = f.Close()
	p.rememberDisk(name)
	if p.hasHadHostPath(name) {
		return
	}
	mark := p.hostPathMark(name)
	err = errors.Join(os.MkdirAll(filepath.Dir(mark), 0o700), durable.Write(mark, []byte(name+"\n")))
	if err != nil {
		p.Log.Error(err, "cannot record that this machine has a host path", "path", name)
	}
}

func (p *HostPaths) hostPathMarks() string { return filepath.Join(p.DataDir, "host-paths") }

// RememberDisks records the disks of host paths that a task has opened before it was allowed to create them. Its
// next start may be after a reboot without the disk. Nobody waits for that, since a disk on a server may never answer.
func (p *HostPaths) RememberDisks(old, t *host.Task) {
	if t == nil || len(t.CreateHostPaths) == 0 || old != nil && slices.Equal(old.CreateHostPaths, t.CreateHostPaths) {
		return
	}
	go func() {
		for _, name := range t.CreateHostPaths {
			if f, err := p.Open(name); err == nil {
				_ = f.Close()
				p.rememberDisk(path.Clean(name))
			}
		}
	}()
}

// fileMark returns a file that exists if a host path was no directory when a task last had it.
func (p *HostPaths) fileMark(name string) string { return p.hostPathMark(name) + ".file" }

// rememberKind records whether a host path is a directory. After a boot, a directory in the place of a socket would
// keep its daemon from starting.
func (p *HostPaths) rememberKind(name string) error {
	info, err := os.Stat(name)
	isMarked := osfile.Exists(p.fileMark(name))
	switch {
	case err != nil:
		return err
	case info.IsDir() && isMarked:
		return os.Remove(p.fileMark(name))
	case !info.IsDir() && !isMarked:
		return errors.Join(os.MkdirAll(p.hostPathMarks(), 0o700), durable.Write(p.fileMark(name), []byte(name+"\n")))
	}
	return nil
}
