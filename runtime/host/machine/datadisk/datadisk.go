// Package datadisk tells a data directory whose disk is not mounted from one that is new. It does the same for
// directories with backups.
//
// A node marks the directory that is hidden beneath each of its mount points, so the mark is visible exactly when the
// disk is missing. It is an extended attribute, because programs expect a mount point to be empty. Where no mark can
// last, as with a read-only root, /etc/fstab is the evidence.
package datadisk

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/store/durable"
)

// volumesFolder is the part of a data directory that may have a disk of its own.
const volumesFolder = "volumes"

// mediaDir is where udisks mounts disks. It removes a mount point with its disk, so the parent has a mark, too.
// Elsewhere, a mount point that was removed means a fresh start.
var mediaDir = "/media/"

// ErrMissing is what a MissingError wraps.
var ErrMissing = errors.New("a disk is not mounted")

// MissingError names a disk that is not mounted.
type MissingError struct {
	MountPoint string
	Fstab      string // the file that lists it, if there is no mark
	HasNode    bool   // the data directory has a node even without it
}

// Problem says what is missing.
func (e *MissingError) Problem() string {
	return fmt.Sprintf("this node waits for its disk, which is not mounted at %s", e.MountPoint)
}

// Remedy says how to go on.
func (e *MissingError) Remedy() string {
	const mount = "mount it; if it is gone for good: "
	switch {
	case e.Fstab != "":
		return mount + "remove it from " + e.Fstab
	case e.HasNode:
		return mount + "warren stop, then warren recover --without-disk"
	}
	return mount + "warren stop, then warren recover --from BACKUP --without-disk, or warren reset and join again"
}

func (e *MissingError) Error() string { return e.Problem() + "; " + e.Remedy() }

func (e *MissingError) Unwrap() error { return ErrMissing }

// Check returns a MissingError if a disk of a data directory is not mounted, and nil otherwise. It writes nothing.
func Check(dataDir string, hasNode bool) error { return check(dataDir, hasNode, "/etc/fstab") }

func check(dataDir string, hasNode bool, fstab string) error {
	for _, dir := range dirsOf(dataDir) {
		markedInParent := isMarked(filepath.Dir(dir), childKey(dataDir, dir))
		if isMarked(dir, dataDir) || markedInParent && !isMounted(dir) {
			return &MissingError{MountPoint: dir, HasNode: hasNode}
		}
	}
	listed := mountPointsIn(fstab)
	for _, dir := range dirsWithoutData(dataDir, hasNode) {
		if slices.Contains(listed, dir) && !isMounted(dir) {
			return &MissingError{MountPoint: dir, Fstab: fstab, HasNode: hasNode}
		}
	}
	return nil
}

// dirsWithoutData leaves out the directories that lead to data. An obsolete line in fstab must not stop a node that
// has always run without that disk.
func dirsWithoutData(dataDir string, hasNode bool) []string {
	all := dirsOf(dataDir)
	if !hasNode {
		return all
	}
	if volumes, _ := os.ReadDir(filepath.Join(dataDir, volumesFolder)); len(volumes) > 0 {
		return nil
	}
	withNode := dirsTo(dataDir)
	return slices.DeleteFunc(all, func(dir string) bool { return slices.Contains(withNode, dir) })
}

// Mark makes Check fail when one of the disks that a data directory has now is missing. It writes only once.
func Mark(dataDir string) error {
	var errs []error
	for _, dir := range disksOf(dataDir) {
		err := beneath(dir, func(hidden string) error {
			if isSameFile(hidden, dir) { // a directory may be bound onto itself
				return nil
			}
			if strings.HasPrefix(dir, mediaDir) {
				return errors.Join(mark(hidden, dataDir), mark(filepath.Dir(dir), childKey(dataDir, dir)))
			}
			return mark(hidden, dataDir)
		})
		if err != nil && !slices.Contains(mountPointsIn("/etc/fstab"), dir) {
			errs = append(errs, fmt.Errorf("mark the mount point %s: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}

// Unmark removes the marks of a data directory, whether its disks are mounted or not.
func Unmark(dataDir string) error {
	for _, dir := range disksOf(dataDir) {
		// A hidden mark keeps nothing from starting.
		_ = beneath(dir, func(hidden string) error { return unmark(hidden, dataDir) })
	}
	var errs []error
	for _, dir := range dirsOf(dataDir) {
		errs = append(errs, unmark(dir, dataDir), unmark(filepath.Dir(dir), childKey(dataDir, dir)))
	}
	return errors.Join(errs...)
}

func mark(dir, key string) error {
	if isMarked(dir, key) {
		return nil
	}
	if err := unix.Setxattr(dir, attribute(key), []byte(key), 0); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

func unmark(dir, key string) error {
	if !isMarked(dir, key) {
		return nil
	}
	if err := unix.Removexattr(dir, attribute(key)); err != nil {
		return fmt.Errorf("unmark %s: %w", dir, err)
	}
	return durable.SyncDir(dir)
}

// childKey returns the key of the mark on the parent of a mount point.
func childKey(dataDir, mountPoint string) string { return dataDir + " on " + filepath.Base(mountPoint) }

// attribute returns the name of a mark. Its key has the data directory, since several nodes may share a disk.
func attribute(key string) string {
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("trusted.warren.disk.%x", sum[:4])
}

func isMarked(dir, key string) bool {
	_, err := unix.Getxattr(dir, attribute(key), nil)
	return err == nil
}

// beneath calls do with the directory that a mount hides. A copy of the parent's mount has none of the mounts below
// it. It is attached nowhere, so a kill leaves nothing behind.
func beneath(mountPoint string, do func(hidden string) error) error {
	fd, err := unix.OpenTree(unix.AT_FDCWD, filepath.Dir(mountPoint), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	return errors.Join(do(fmt.Sprintf("/proc/self/fd/%d/%s", fd, filepath.Base(mountPoint))), unix.Close(fd))
}

// systemMounts come and go with the configuration of the system, not with a disk.
var systemMounts = []string{"/dev", "/dev/shm", "/run", "/tmp", "/var", "/var/tmp"}

// disksOf returns the mount points of a data directory, except those of the system and its temporary files.
func disksOf(dataDir string) []string {
	return slices.DeleteFunc(dirsOf(dataDir), func(dir string) bool {
		return slices.Contains(systemMounts, dir) || !isMounted(dir)
	})
}

// dirsOf returns the directories at which a disk of a data directory can be mounted. The volume pool is no such disk:
// the node mounts it itself, and starts without it.
func dirsOf(dataDir string) []string {
	return slices.DeleteFunc(dirsTo(filepath.Join(dataDir, volumesFolder)), func(dir string) bool {
		return strings.HasSuffix(dir, "/volume-pool/mnt")
	})
}

// maxLinks ends a loop of symbolic links.
const maxLinks = 40

// dirsTo returns the directories on the way to an absolute path, without the root. They need not exist: a link to a
// missing disk dangles.
func dirsTo(path string) (dirs []string) {
	at, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0 && links < maxLinks; {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		if target, err := os.Readlink(next); err == nil {
			if filepath.IsAbs(target) {
				at = "/"
			}
			rest = append(strings.Split(target, "/"), rest...)
			links++
			continue
		}
		if next != "/" && next != at {
			dirs = append(dirs, next)
		}
		at = next
	}
	return dirs
}

// mountPointsIn returns where a file in the format of fstab has something mounted at boot.
func mountPointsIn(fstab string) []string {
	atBoot, _ := readFstab(fstab)
	return atBoot
}

func readFstab(fstab string) (atBoot, manual []string) {
	text, _ := os.ReadFile(fstab) // not every machine has one
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if !filepath.IsAbs(fields[1]) {
			continue
		}
		// Links are not followed, since a look at the mount of a silent server would never return.
		at := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if len(fields) > 3 && slices.Contains(strings.Split(fields[3], ","), "noauto") {
			manual = append(manual, at)
		} else {
			atBoot = append(atBoot, at)
		}
	}
	return atBoot, manual
}

func isMounted(dir string) bool {
	mounted, err := mountinfo.Mounted(dir)
	return err == nil && mounted
}

func isSameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
