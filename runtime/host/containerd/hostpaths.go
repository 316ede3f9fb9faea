package containerd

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

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/internal/layout"
	"warren.io/warren/runtime/internal/osfile"
)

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

func (e *env) hostDisks() hostDisks {
	return hostDisks{fstab: fstab, known: filepath.Join(e.cfg.DataDir, "host-path-disks")}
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

// openOrCreateHostPath is like openHostPath, but creates a missing directory.
func (e *env) openOrCreateHostPath(name string) (*os.File, error) {
	name = path.Clean(name)
	f, err := e.openHostPath(name)
	allowed := e.cfg.AllowedPaths.Or(e.cfg.HostPaths)
	if i := slices.IndexFunc(allowed, func(top string) bool { return layout.IsBelow(name, top) }); errors.Is(err, errNoHostPath) && i >= 0 {
		if osfile.Exists(e.fileMark(name)) {
			return nil, fmt.Errorf("%w, and is not created: it was a file or a socket before", err)
		}
		top := allowed[i]
		if why := e.hostDisks().create(top, strings.Trim(strings.TrimPrefix(name, top), "/")); why != nil {
			return nil, fmt.Errorf("%w, and is not created: %w", err, why)
		}
		f, err = e.openHostPath(name)
	}
	if err == nil {
		e.rememberDisk(name)
	}
	return f, err
}

func (e *env) rememberDisk(name string) {
	if err := errors.Join(e.hostDisks().remember(resolveExisting(name)), e.rememberKind(name)); err != nil {
		e.log.Error(err, "cannot record the disk of a host path", "path", name)
	}
}

// errNoHostPath is part of the error for a host path that does not exist.
var errNoHostPath = errors.New("does not exist")
