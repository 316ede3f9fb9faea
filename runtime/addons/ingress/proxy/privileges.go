package proxy

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// nobody is the user and the group that own nothing.
const nobody = 65534

// dropPrivileges leaves the process with its descriptors and the network, in an empty directory. It cannot be traced by its new user, and dumps
// no core, which would have the keys.
func dropPrivileges(emptyDir string) error {
	if os.Geteuid() == 0 {
		steps := []func() error{
			func() error { return os.MkdirAll(emptyDir, 0o500) },
			func() error { return syscall.Chroot(emptyDir) },
			func() error { return syscall.Chdir("/") },
			func() error { return syscall.Setgroups(nil) },
			func() error { return syscall.Setgid(nobody) },
			func() error { return syscall.Setuid(nobody) },
		}
		for _, step := range steps {
			if err := step(); err != nil {
				return fmt.Errorf("drop root privileges: %w", err)
			}
		}
	}
	// Go refuses this with cgo, which only the race detector brings in.
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); errno != 0 && !errors.Is(errno, syscall.ENOTSUP) {
		return fmt.Errorf("set no_new_privs: %w", errno)
	}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("disable core dumps: %w", err)
	}
	return nil
}
