package devices

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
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

// Target is a running container whose devices change.
type Target struct {
	Spec     *specs.Spec
	Cgroups  []string            // the directories of its cgroup
	Rootfs   string              // where its root file system is mounted on the machine
	OpenRoot func() (int, error) // opens the root directory of its first process
}

// Update gives a container that has the nodes old what it should have now. Access changes first, so that a container
// whose files are out of reach still loses the number of a device that is gone.
func (t Target) Update(old []specs.LinuxDevice, now Plugged) error {
	if err := SetAccess(t.Cgroups, now.Rules); err != nil {
		return err
	}
	root, err := t.OpenRoot()
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(root) }()
	if err := checkRoot(root, t.Rootfs); err != nil {
		return err
	}
	return updateNodes(root, t.Spec, old, now.Nodes)
}

var (
	errOtherRoot = errors.New("its program has changed its root directory; restart the task")
	errOtherDev  = errors.New("/dev is not the task's own; restart the task")
)

// checkRoot fails unless root is the top of rootfs. After a chroot it may be in a volume or a host path.
func checkRoot(root int, rootfs string) error {
	var got, want unix.Stat_t
	if err := errors.Join(unix.Fstat(root, &got), unix.Stat(rootfs, &want)); err != nil {
		return fmt.Errorf("find its root file system: %w", err)
	}
	if got.Dev != want.Dev || got.Ino != want.Ino {
		return errOtherRoot
	}
	return nil
}

// checkDev fails unless dir is on a tmpfs that the machine has not mounted. The type alone would also match the
// machine's /dev, and a volume in memory.
func checkDev(dir int) error {
	var fs unix.Statfs_t
	var s unix.Stat_t
	mounts, err := mountinfo.GetMounts(nil)
	if err := errors.Join(err, unix.Fstatfs(dir, &fs), unix.Fstat(dir, &s)); err != nil {
		return err
	}
	onMachine := slices.ContainsFunc(mounts, func(m *mountinfo.Info) bool {
		return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == s.Dev
	})
	if fs.Type != unix.TMPFS_MAGIC || onMachine {
		return errOtherDev
	}
	return nil
}

// updateNodes replaces the device nodes old with next in a running container, of which root is the root directory.
// What the container has mounted from the machine is left alone: those files are the machine's, and are up to date.
func updateNodes(root int, s *specs.Spec, old, next []specs.LinuxDevice) error {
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
// no mount but the container's own /dev.
func openParent(root int, path string) (int, error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	dir, err := unix.Openat(root, ".", flags, 0)
	if err != nil {
		return -1, err
	}
	for i, name := range strings.FieldsFunc(filepath.Dir(path), func(r rune) bool { return r == '/' }) {
		how := unix.OpenHow{Flags: flags, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
		isDev := i == 0 && name == "dev"
		if !isDev {
			how.Resolve |= unix.RESOLVE_NO_XDEV
		}
		_ = unix.Mkdirat(dir, name, 0o755) // mostly it exists
		next, err := unix.Openat2(dir, name, &how)
		_ = unix.Close(dir)
		if err != nil {
			return -1, err
		}
		dir = next
		if isDev {
			if err := checkDev(dir); err != nil {
				return -1, errors.Join(err, unix.Close(dir))
			}
		}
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
