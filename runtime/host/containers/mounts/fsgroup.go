package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

// applyFSGroup hands the local volumes that a container writes, and its emptyDirs, to the fsGroup of its task. done is a directory that
// lasts as long as the task.
func applyFSGroup(t *v1.TaskTemplate, made []specs.Mount, done string) error {
	if t.FSGroup == nil {
		return nil
	}
	for i := range t.Mounts {
		m := &t.Mounts[i]
		if m.EmptyDir == nil && (m.Volume == "" || m.Share != nil || m.ReadOnly) {
			continue
		}
		at := slices.IndexFunc(made, func(x specs.Mount) bool { return x.Destination == m.Target() })
		if err := handOnce(made[at].Source, int(*t.FSGroup), done); err != nil {
			return fmt.Errorf("change the group of %s to fsGroup %d: %w", m.Target(), *t.FSGroup, err)
		}
	}
	return nil
}

// handOnce is handToGroup for the first container of a task that mounts a directory. The others must not undo what an init container has
// done to the permissions.
func handOnce(dir string, gid int, done string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	id := info.Sys().(*syscall.Stat_t) // a restored volume is another directory at the same path
	mark := filepath.Join(done, fmt.Sprintf(".fsgroup-%d-%d-%d", gid, id.Dev, id.Ino))
	if _, err := os.Lstat(mark); err == nil {
		return nil
	}
	if err := handToGroup(dir, gid); err != nil {
		return err
	}
	_ = os.MkdirAll(mark, 0o700) // a full disk must not keep the task from starting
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
