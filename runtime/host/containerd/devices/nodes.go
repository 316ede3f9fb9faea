package devices

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// SameNodes reports whether two lists have the same devices at the same paths.
func SameNodes(a, b []specs.LinuxDevice) bool {
	set := func(nodes []specs.LinuxDevice) (all []string) {
		for _, n := range nodes {
			all = append(all, fmt.Sprintln(n.Path, n.Type, n.Major, n.Minor))
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	return slices.Equal(set(a), set(b))
}

// UpdateNodes replaces the device nodes old with next in a running container, of which root is the root directory.
// What the container has mounted from the machine is left alone: those files are the machine's, and are up to date.
func UpdateNodes(root int, s *specs.Spec, old, next []specs.LinuxDevice) error {
	var errs []error
	change := func(path string, do func(dir int, name string) error) {
		if isBound(s, path) {
			return
		}
		dir, err := openParent(root, path)
		if err == nil {
			err = errors.Join(do(dir, filepath.Base(path)), unix.Close(dir))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
	}
	for _, n := range old {
		if !slices.ContainsFunc(next, func(other specs.LinuxDevice) bool { return other.Path == n.Path }) {
			change(n.Path, removeNode)
		}
	}
	for _, n := range next {
		change(n.Path, func(dir int, name string) error { return makeNode(dir, name, n) })
	}
	return errors.Join(errs...)
}

func isBound(s *specs.Spec, path string) bool {
	return slices.ContainsFunc(s.Mounts, func(m specs.Mount) bool {
		bind := m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind")
		return bind && isWithin(path, m.Destination)
	})
}

// openParent makes and opens the directory of a path. The task controls these files, so it follows no link, and enters
// no mount but /dev.
func openParent(root int, path string) (int, error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	dir, err := unix.Openat(root, ".", flags, 0)
	if err != nil {
		return -1, err
	}
	for i, name := range strings.FieldsFunc(filepath.Dir(path), func(r rune) bool { return r == '/' }) {
		how := unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
		if i > 0 || name != "dev" {
			how.Resolve |= unix.RESOLVE_NO_XDEV
		}
		_ = unix.Mkdirat(dir, name, 0o755) // mostly it exists
		next, err := unix.Openat2(dir, name, &how)
		_ = unix.Close(dir)
		if err != nil {
			return -1, err
		}
		dir = next
	}
	return dir, nil
}

func removeNode(dir int, name string) error {
	if err := unix.Unlinkat(dir, name, 0); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

var nodeTypes = map[string]uint32{"c": unix.S_IFCHR, "u": unix.S_IFCHR, "b": unix.S_IFBLK, "p": unix.S_IFIFO}

// makeNode makes a device node unless it is there. It appears with its owner and mode, or not at all.
func makeNode(dir int, name string, n specs.LinuxDevice) error {
	kind, number := nodeTypes[n.Type], unix.Mkdev(uint32(n.Major), uint32(n.Minor))
	isNode := func(fd int, name string) bool {
		var s unix.Stat_t
		err := unix.Fstatat(fd, name, &s, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH)
		return err == nil && s.Mode&unix.S_IFMT == kind && s.Rdev == number
	}
	if isNode(dir, name) || n.Path == "/dev/ptmx" { // runc makes that a link, also for a privileged task
		return nil
	}
	const temporary = ".warren-device"
	if err := errors.Join(removeNode(dir, temporary), unix.Mknodat(dir, temporary, kind, int(number))); err != nil {
		return err
	}
	fd, err := unix.Openat(dir, temporary, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if !isNode(fd, "") {
		return errors.New("the task has replaced the new device node")
	}
	file := "/proc/self/fd/" + strconv.Itoa(fd)
	if err := unix.Chown(file, int(valueOr(n.UID, 0)), int(valueOr(n.GID, 0))); err != nil {
		return err
	}
	if err := unix.Chmod(file, uint32(valueOr(n.FileMode, 0o666).Perm())); err != nil {
		return err
	}
	return unix.Renameat(dir, temporary, dir, name)
}

func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}
