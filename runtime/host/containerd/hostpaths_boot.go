package containerd

import (
	"errors"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host/internal/layout"
	"warren.io/warren/runtime/internal/osfile"
)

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

// fileMark returns a file that exists if a host path was no directory when a task last had it.
func (e *env) fileMark(name string) string { return e.hostPathMark(name) + ".file" }

// rememberKind records whether a host path is a directory. After a boot, a directory in the place of a socket would
// keep its daemon from starting.
func (e *env) rememberKind(name string) error {
	info, err := os.Stat(name)
	isMarked := osfile.Exists(e.fileMark(name))
	switch {
	case err != nil:
		return err
	case info.IsDir() && isMarked:
		return os.Remove(e.fileMark(name))
	case !info.IsDir() && !isMarked:
		return errors.Join(os.MkdirAll(e.hostPathMarks(), 0o700), durable.Write(e.fileMark(name), []byte(name+"\n")))
	}
	return nil
}
