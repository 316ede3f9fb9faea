package mounts

import (
	"fmt"
	"os"
	"path"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/taskexec"
)

// dockerSocketMounts mounts the socket itself, since its directory in the task has other files. It is writable because
// entrypoints change its owner.
func dockerSocketMounts(p layout.Paths, t host.Task) []specs.Mount {
	if t.Template.DockerSocket == "" {
		return nil
	}
	return []specs.Mount{runtimespec.Bind(dockerSocketPath(p.TaskFiles(t.Name), t.DockerID), path.Clean(t.Template.DockerSocket), "rw")}
}

// ReplaceSocket mounts a socket in a running container, in place of the one that an earlier warren has served.
func ReplaceSocket(tasks taskexec.Tasks, s host.State, source, target string) error {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", s.PID))
	if err != nil {
		return err
	}
	defer namespace.Close()
	parent, name := path.Split(path.Clean(target))
	dir, err := tasks.OpenFile(s, parent, unix.O_DIRECTORY) // this also checks that the PID is still the task's
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("open_tree", err)
	}
	defer unix.Close(tree)
	return inNamespace(namespace, func() error {
		if err := unix.Fchdir(dir); err != nil {
			return os.NewSyscallError("fchdir", err)
		}
		// The task may have pointed the path at a mount that confines it, such as /proc/sys. None of those is a socket.
		if info, err := os.Lstat(name); err == nil && info.Mode().Type() == os.ModeSocket {
			if err := unix.Unmount(name, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
				return os.NewSyscallError("umount", err)
			}
		}
		return os.NewSyscallError("move_mount", unix.MoveMount(tree, "", unix.AT_FDCWD, name, unix.MOVE_MOUNT_F_EMPTY_PATH))
	})
}
