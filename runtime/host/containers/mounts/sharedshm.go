package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

// MountShm mounts the /dev/shm of a process at a directory. So a task can get guests without a restart, and one
// without guests costs no mount on the node.
func MountShm(pid int, dir string) error {
	tree, err := cloneMount(pid, runtimespec.ShmPath)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.NewSyscallError("move_mount", unix.MoveMount(tree, "", unix.AT_FDCWD, dir, unix.MOVE_MOUNT_F_EMPTY_PATH))
}

// UnmountShm undoes MountShm, if there is anything to undo.
func UnmountShm(dir string) {
	_ = unix.Unmount(dir, unix.MNT_DETACH)
	_ = os.Remove(dir)
}

// UnmountStaleShm removes the mounts of a run that was killed while it made containers.
func UnmountStaleShm(p layout.Paths) {
	dirs, _ := filepath.Glob(p.SharedShm("*"))
	for _, dir := range dirs {
		UnmountShm(dir)
	}
}

// cloneMount returns a detached copy of a mount of a process. The kernel makes one only inside its mount namespace.
func cloneMount(pid int, path string) (tree int, err error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return 0, err
	}
	defer namespace.Close()
	err = inNamespace(namespace, func() (err error) {
		tree, err = unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
		return os.NewSyscallError("open_tree", err)
	})
	return tree, err
}

// inNamespace calls f in a mount namespace, with a working directory of its own.
func inNamespace(namespace *os.File, f func() error) error {
	return onDisposableThread(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// onDisposableThread calls f on a thread that ends afterwards.
func onDisposableThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			done <- f()
			return
		}
		// The main thread never ends, and /proc/self shows its mounts. While it is locked, f gets another one.
		defer runtime.UnlockOSThread()
		done <- onDisposableThread(f)
	}()
	return <-done
}
