package machine

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"unsafe"
)

func tryNode() error {
	if os.Geteuid() != 0 {
		return errors.New("this user is not root")
	}
	if err := onSpareThread(tryNamespaces); err != nil {
		return err
	}
	return tryCgroup()
}

// onSpareThread runs f on a thread that ends afterwards, and with it the namespaces that f has made.
func onSpareThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() != os.Getpid() {
			result <- f()
			return
		}
		// The main thread never ends, and /proc/self shows its namespaces. While it is locked here, f gets another one.
		defer runtime.UnlockOSThread()
		result <- onSpareThread(f)
	}()
	return <-result
}

func tryNamespaces() error {
	if err := syscall.Unshare(syscall.CLONE_NEWNS | syscall.CLONE_NEWNET); err != nil {
		return refused("make namespaces", "SYS_ADMIN", err)
	}
	// From here on, no mount reaches the machine.
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return refused("mount", "SYS_ADMIN", err)
	}
	if err := syscall.Mount("tmpfs", "/dev", "tmpfs", 0, ""); err != nil {
		return refused("mount", "SYS_ADMIN", err)
	}
	// Root of a user namespace gets this far.
	const null = 1<<8 | 3
	if err := syscall.Mknod("/dev/null", syscall.S_IFCHR, null); err != nil {
		return refused("make devices", "MKNOD", err)
	}
	if err := bringUpLoopback(); err != nil {
		return refused("configure networks", "NET_ADMIN", err)
	}
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0); err != nil {
		return fmt.Errorf("root may not change kernel settings: %w", err)
	}
	return nil
}

func refused(action, capability string, err error) error {
	return fmt.Errorf("root may not %s, which needs the capability %s: %w", action, capability, err)
}

func bringUpLoopback() error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	request := struct { // ifreq
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}{name: [syscall.IFNAMSIZ]byte{'l', 'o'}, flags: syscall.IFF_UP}
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.SIOCSIFFLAGS, uintptr(unsafe.Pointer(&request))); errno != 0 {
		return errno
	}
	return nil
}

func tryCgroup() error {
	// The unified hierarchy, or one of version 1 that every container needs.
	for _, hierarchy := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/devices"} {
		if _, err := os.Stat(hierarchy + "/cgroup.procs"); err != nil {
			continue
		}
		dir, err := os.MkdirTemp(hierarchy, "probe-")
		if err != nil {
			return fmt.Errorf("root may not make control groups in %s: %w", hierarchy, errors.Unwrap(err))
		}
		return os.Remove(dir)
	}
	return errors.New("no control groups are mounted at /sys/fs/cgroup")
}
