package netif

import (
	"fmt"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
)

// This file creates, enters and removes network namespaces that are mounted on files, and never leaves a thread in the wrong one.

// onThread runs f on a thread of its own that is discarded afterwards, so that f may change the thread's namespace. It never uses the main thread,
// which cannot exit, and whose namespace others see at /proc/PID/ns.
func onThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			defer runtime.UnlockOSThread()
			done <- onThread(f) // this goroutine holds the main thread, so that one gets another
			return
		}
		done <- f() // a goroutine that exits while locked ends its thread
	}()
	return <-done
}

// OpenNamespace returns a netlink connection to the network namespace mounted at path. It creates the namespace, and returns made as true, if path does not
// exist or is an empty file, which is left if the process was killed before the mount, or the machine was restarted.
func OpenNamespace(path string) (h *netlink.Handle, made bool, err error) {
	if IsNamespace(path) {
		h, err = NamespaceHandle(path)
		return h, false, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return nil, false, err
	}
	if err := f.Close(); err != nil {
		return nil, false, err
	}
	err = onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("unshare network namespace: %w", err)
		}
		if err := unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount network namespace at %s: %w", path, err)
		}
		h, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	})
	return h, true, err
}

// PinNamespace mounts the namespace of a process at path, where none is mounted.
func PinNamespace(path string, pid int) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := unix.Mount(fmt.Sprintf("/proc/%d/ns/net", pid), path, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount network namespace of process %d at %s: %w", pid, path, err)
	}
	return nil
}

// NamespaceHandle returns a netlink connection to the namespace at path. It may be used from any thread.
func NamespaceHandle(path string) (h *netlink.Handle, err error) {
	err = InNamespace(path, func() error {
		h, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	})
	return h, err
}

// InNamespace runs f on a thread in the namespace mounted at path.
func InNamespace(path string, f func() error) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", path, err)
	}
	defer unix.Close(fd)
	return onThread(func() error {
		if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter network namespace %s: %w", path, err)
		}
		return f()
	})
}

// IsNamespace reports whether a namespace is mounted at path. The file may exist without it.
func IsNamespace(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && s.Type == unix.NSFS_MAGIC
}

// RemoveNamespace unmounts everything at path, and deletes the file. It is no error if it does not exist.
func RemoveNamespace(path string) error {
	for IsNamespace(path) {
		if err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
	}
	return osfile.Remove(path)
}
