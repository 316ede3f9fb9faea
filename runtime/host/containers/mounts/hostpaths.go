package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/policy/nodesettings"
)

// This file opens and creates the host paths of tasks, and remembers which of them had data or a disk.

// HostPaths are the files and directories of this machine that tasks may mount.
type HostPaths struct {
	DataDir, NodeName string
	Fixed             []string
	Allowed           *host.AllowedPaths // if set, it takes the place of Fixed
	Log               logr.Logger

	lacksHostPathMarks bool
}

// Open opens a file or directory of the machine if this node allows it.
func (p *HostPaths) Open(name string) (*os.File, error) {
	name = path.Clean(name)
	for _, allowed := range p.Allowed.Or(p.Fixed) {
		rest, below := strings.CutPrefix(name+"/", strings.TrimSuffix(allowed, "/")+"/")
		if !below {
			continue
		}
		fd, err := openBelow(allowed, strings.TrimSuffix(rest, "/"))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("hostPath %s %w on node %s", name, errNoHostPath, p.NodeName)
		case errors.Is(err, unix.EXDEV):
			return nil, fmt.Errorf("%w: a link in hostPath %s points outside %s, which is what node %s allows", ociarchive.ErrInvalid, name, allowed, p.NodeName)
		case err != nil:
			return nil, fmt.Errorf("open hostPath %s: %w", name, err)
		}
		return os.NewFile(uintptr(fd), name), nil
	}
	return nil, fmt.Errorf("%w: node %s does not allow hostPath %s; %s", ociarchive.ErrInvalid, p.NodeName, name,
		nodesettings.HostPathHint(p.NodeName, name))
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

// fstab lists the file systems that the machine should have mounted.
const fstab = "/etc/fstab"

// hostDisks knows where disks with host paths belong, so that no directory is created on the empty mount point of one: a database would
// start there without its data.
type hostDisks struct {
	fstab string
	known string // a file with the mount points below which tasks have had host paths, one on each line
}

// rememberingDisks serializes the changes of hostDisks.known.
var rememberingDisks sync.Mutex

func (p *HostPaths) hostDisks() hostDisks {
	return hostDisks{fstab: fstab, known: filepath.Join(p.DataDir, "host-path-disks")}
}

// remember records the mount point of the file system that has a directory.
func (d hostDisks) remember(dir string) error {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) { return !layout.IsBelow(dir, m.Mountpoint), false })
	if err != nil {
		return err
	}
	point := "/"
	for _, m := range mounts {
		if len(m.Mountpoint) > len(point) {
			point = m.Mountpoint
		}
	}
	rememberingDisks.Lock()
	defer rememberingDisks.Unlock()
	known, err := readLines(d.known)
	if err != nil || point == "/" || slices.Contains(known, point) {
		return err
	}
	f, err := os.OpenFile(d.known, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n" + point + "\n") // on a line of its own even after a write that a power cut has ended
	return errors.Join(err, f.Sync(), f.Close())
}

// unmounted returns a mount point at or above a path whose disk is not mounted, or "".
func (d hostDisks) unmounted(name string) (string, error) {
	points, err := readLines(d.known)
	entries, err2 := readLines(d.fstab)
	if err := errors.Join(err, err2); err != nil {
		return "", err
	}
	for _, line := range entries {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") {
			points = append(points, strings.ReplaceAll(f[1], `\040`, " "))
		}
	}
	for _, point := range points {
		if !path.IsAbs(point) { // swap
			continue
		}
		if point = resolveExisting(path.Clean(point)); point == "/" || !layout.IsBelow(name, point) {
			continue
		}
		if mounted, err := mountinfo.Mounted(point); err != nil && !errors.Is(err, fs.ErrNotExist) || !mounted {
			return point, nil
		}
	}
	return "", nil
}

func readLines(file string) ([]string, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Split(string(data), "\n"), err
}

// resolveExisting resolves the links in the part of a clean, absolute path that exists.
func resolveExisting(name string) string {
	if resolved, err := filepath.EvalSymlinks(name); err == nil || name == "/" {
		return resolved
	}
	return path.Join(resolveExisting(path.Dir(name)), path.Base(name))
}

// create makes the directory rest below top, with its parents. It follows no link out of top, and makes that
// only where a boot clears it.
func (d hostDisks) create(top, rest string) error {
	if name := resolveExisting(path.Join(top, rest)); layout.IsBelow(name, "/dev") && !isClearedByBoot(name) {
		return errors.New("a directory would be in the way of the device when it is plugged in")
	}
	if !osfile.Exists(top) && isClearedByBoot(top) {
		name := path.Join(top, rest)
		top = existingParent(top)
		rest = strings.Trim(strings.TrimPrefix(name, top), "/")
	}
	if _, err := os.Stat(top); err != nil {
		return fmt.Errorf("%s, which the node allows, does not exist; create it, or mount its disk", top)
	}
	switch point, err := d.unmounted(resolveExisting(path.Join(top, rest))); {
	case err != nil:
		return err
	case point != "":
		return fmt.Errorf("the disk at %s is not mounted; mount it, or create the directory yourself if the disk is gone for good", point)
	}
	parent := ""
	for part := range strings.SplitSeq(rest, "/") {
		dir, err := openBelow(top, parent)
		if err != nil {
			return err
		}
		err = unix.Mkdirat(dir, part, 0o755)
		_ = unix.Close(dir)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		parent = path.Join(parent, part)
	}
	return nil
}

// OpenOrCreate is like Open, but creates a missing directory.
func (p *HostPaths) OpenOrCreate(name string) (*os.File, error) {
	name = path.Clean(name)
	f, err := p.Open(name)
	allowed := p.Allowed.Or(p.Fixed)
	if i := slices.IndexFunc(allowed, func(top string) bool { return layout.IsBelow(name, top) }); errors.Is(err, errNoHostPath) && i >= 0 {
		if osfile.Exists(p.fileMark(name)) {
			return nil, fmt.Errorf("%w, and is not created: it was a file or a socket before", err)
		}
		top := allowed[i]
		if why := p.hostDisks().create(top, strings.Trim(strings.TrimPrefix(name, top), "/")); why != nil {
			return nil, fmt.Errorf("%w, and is not created: %w", err, why)
		}
		f, err = p.Open(name)
	}
	if err == nil {
		p.rememberDisk(name)
	}
	return f, err
}

func (p *HostPaths) rememberDisk(name string) {
	if err := errors.Join(p.hostDisks().remember(resolveExisting(name)), p.rememberKind(name)); err != nil {
		p.Log.Error(err, "cannot record the disk of a host path", "path", name)
	}
}

// errNoHostPath is part of the error for a host path that does not exist.
var errNoHostPath = errors.New("does not exist")

var (
	// temporaryDirs are emptied by a boot or by age, on whatever file system they are.
	temporaryDirs = []string{"/run", "/tmp", "/var/tmp", "/dev/shm"}
	// mediaDirs are where disks appear. They may lie in those, or be links there.
	mediaDirs = []string{"/run/media", "/run/mount", "/tmp/mnt", "/mnt", "/media"}
)

// isClearedByBoot reports whether the absence of a path is normal, and no sign of a missing disk. Being in memory is
// not enough: with a read-only root, / and /mnt often are.
func isClearedByBoot(name string) bool {
	name = resolveExisting(name)
	contains := func(dir string) bool { return layout.IsBelow(name, resolveExisting(dir)) }
	if slices.ContainsFunc(mediaDirs, contains) {
		return false
	}
	if slices.ContainsFunc(temporaryDirs, contains) {
		return true
	}
	var disk unix.Statfs_t
	isInMemory := unix.Statfs(existingParent(name), &disk) == nil && disk.Type == unix.TMPFS_MAGIC
	return isInMemory && contains("/var") // as /var/log is, to spare a card
}

func existingParent(name string) string {
	for name != "/" && !osfile.Exists(name) {
		name = path.Dir(name)
	}
	return name
}
