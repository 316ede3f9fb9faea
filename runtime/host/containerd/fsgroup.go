package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

// applyFSGroup hands the local volumes that a container writes, and its emptyDirs, to the fsGroup of its task.
func applyFSGroup(t *v1.TaskTemplate, made []specs.Mount) error {
	if t.FSGroup == nil {
		return nil
	}
	for i := range t.Mounts {
		m := &t.Mounts[i]
		if m.EmptyDir == nil && (m.Volume == "" || m.Share != nil || m.ReadOnly) {
			continue
		}
		at := slices.IndexFunc(made, func(x specs.Mount) bool { return x.Destination == m.Target() })
		if err := handToGroup(made[at].Source, int(*t.FSGroup)); err != nil {
			return fmt.Errorf("hand %s to fsGroup %d: %w", m.Target(), *t.FSGroup, err)
		}
	}
	return nil
}

// groupDirMode lets the group use a directory, and makes new files in it belong to the group.
const groupDirMode = 0o770 | fs.ModeSetgid

// handToGroup lets a group read and write all that is in a directory. The directory itself comes last, so it tells whether that is done.
// Other tasks may change it meanwhile, but no link leads out of it.
func handToGroup(dir string, gid int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	top, err := root.Stat(".")
	if err != nil || int(top.Sys().(*syscall.Stat_t).Gid) == gid && top.Mode()&groupDirMode == groupDirMode {
		return err
	}
	return handTree(root, gid)
}

func handTree(dir *os.Root, gid int) error {
	entries, err := fs.ReadDir(dir.FS(), ".")
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() {
			var sub *os.Root
			if sub, err = dir.OpenRoot(e.Name()); err == nil {
				err = errors.Join(handTree(sub, gid), sub.Close())
			}
		} else {
			err = handFile(dir, e.Name(), gid, 0o660)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return handFile(dir, ".", gid, groupDirMode)
}

func handFile(dir *os.Root, name string, gid int, add fs.FileMode) error {
	if err := dir.Lchown(name, -1, gid); err != nil {
		return err
	}
	info, err := dir.Lstat(name) // chown has cleared the bits that would let a program run as the group
	if err != nil || info.Mode()&fs.ModeSymlink != 0 {
		return err
	}
	return dir.Chmod(name, info.Mode()&^fs.ModeType|add)
}
