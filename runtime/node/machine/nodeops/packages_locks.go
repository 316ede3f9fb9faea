package nodeops

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/leases"
)

// The files packages_*.go observe the package manager of the operating system: whether it is at work, and whether its
// updates need a reboot.

// packageLocks are the files by which package managers exclude each other. Frontends come first, since they last through all
// calls of dpkg or rpm.
var packageLocks = []struct {
	path   string
	holder func(path string) (pid int, isHeld bool, err error)
}{
	{"/run/unattended-upgrades.lock", recordLockHolder},
	{"/var/lib/dpkg/lock-frontend", recordLockHolder},
	{"/var/lib/dpkg/lock", recordLockHolder},
	{"/run/zypp.pid", pidFileHolder},
	{"/var/lib/dnf/rpmdb_lock.pid", pidFileHolder},     // dnf 4
	{"/run/dnf/rpmtransaction.lock", recordLockHolder}, // dnf 5
	{"/usr/lib/sysimage/rpm/.rpm.lock", recordLockHolder},
	{"/var/lib/rpm/.rpm.lock", recordLockHolder},
}

// packageManagerAtWork names the package manager that is at work in a root directory, like "apt-get, process 812", or returns "".
// It takes no lock, not even for a moment: dpkg would fail at once if it met that.
func packageManagerAtWork(root string) (string, error) {
	for _, lock := range packageLocks {
		pid, isHeld, err := lock.holder(filepath.Join(root, lock.path))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		if !isHeld {
			continue
		}
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if err != nil { // it is in another namespace, or has just ended
			return lock.path + " is locked", nil
		}
		return fmt.Sprintf("%s, process %d", strings.ToValidUTF8(strings.TrimSpace(string(name)), "?"), pid), nil
	}
	return "", nil
}

// recordLockHolder asks the kernel who has a write lock of fcntl(2) on a file. A mere query has at most a read lock.
func recordLockHolder(path string) (pid int, isHeld bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock); err != nil {
		return 0, false, fmt.Errorf("test the lock %s: %w", path, err)
	}
	return int(lock.Pid), lock.Type != unix.F_UNLCK, nil
}

// pidFileHolder reads a lock that is held while the process lives whose ID is in the file.
func pidFileHolder(path string) (pid int, isHeld bool, err error) {
	if modified(path).Before(bootedAt()) { // a power cut has left it, and another process may have the ID now
		return 0, false, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, false, err
	}
	pid, _ = strconv.Atoi(strings.TrimSpace(string(text))) // zypper empties the file when it is done
	_, absent := os.Stat(fmt.Sprintf("/proc/%d", pid))
	return pid, absent == nil, nil
}

func bootedAt() time.Time { return time.Now().Add(-leases.BootTime()) }

// modified returns when a file was last written, or zero if it does not exist.
func modified(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
