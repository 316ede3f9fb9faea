package overlays

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// layer has the changes that tasks have made to one version of a source.
type layer struct {
	store  *Store
	task   string // on whose behalf it is used
	key    string
	number int
}

func (l layer) keyDir() string   { return filepath.Join(l.store.DataDir, l.key) }
func (l layer) replaced() string { return filepath.Join(l.keyDir(), "replaced") }
func (l layer) dir() string      { return filepath.Join(l.keyDir(), strconv.Itoa(l.number)) }
func (l layer) upper() string    { return filepath.Join(l.dir(), "upper") }
func (l layer) work() string     { return filepath.Join(l.dir(), "work") }
func (l layer) baseFile() string { return filepath.Join(l.dir(), "base.json") }
func (l layer) top() string      { return filepath.Join(l.merged(), Top) }

func (l layer) merged() string {
	return filepath.Join(l.store.RunDir, "mounts", l.key+"."+strconv.Itoa(l.number))
}

// base returns the files of the source that the changes refer to, or nil if they are not known.
func (l layer) base() (files listing) {
	if osfile.ReadJSON(l.baseFile(), &files) != nil {
		return nil
	}
	return files
}

func (l layer) isMounted() bool {
	mounted, _ := mountinfo.Mounted(l.merged())
	return mounted
}

// isTouched reports whether a task may have changed anything.
func (l layer) isTouched() bool { return l.mayCover(Top) }

// claim records that the task uses the layer.
func (l layer) claim() error {
	dir := filepath.Join(l.store.TasksDir(), l.task)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Symlink(strconv.Itoa(l.number), filepath.Join(dir, l.key))
}

// isShared reports whether another task uses the layer.
func (l layer) isShared() bool {
	tasks, _ := os.ReadDir(l.store.TasksDir())
	return slices.ContainsFunc(tasks, func(task fs.DirEntry) bool {
		return task.Name() != l.task && l.store.claimed(task.Name(), l.key) == l.number
	})
}

func (l layer) mount(lower string, source listing) error {
	for _, dir := range []string{l.upper(), l.work(), l.merged()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if err := l.setBase(source); err != nil {
		return err
	}
	if err := l.restore(source); err != nil {
		return err
	}
	if err := l.claim(); err != nil { // first, so that a kill leaves no mount without a task
		return err
	}
	// With metacopy, the chown -R of many entry points copies no secret to the disk.
	// An index would tie the upper directory to this lower one.
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s,metacopy=on,index=off", lower, l.upper(), l.work())
	if err := unix.Mount("overlay", l.merged(), "overlay", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount an overlay with %s: %w", l.upper(), err)
	}
	return nil
}

// setBase prepares a layer that is not mounted for a version of the source.
func (l layer) setBase(source listing) error {
	base := l.base()
	if maps.Equal(base, source) {
		return nil
	}
	data, err := json.Marshal(source)
	if err != nil {
		return err
	}
	if base == nil || !l.isTouched() { // most starts, which should not wait for the disk
		return os.WriteFile(l.baseFile(), data, 0o600)
	}
	if err := l.rebase(base, source); err != nil {
		return err
	}
	return durable.Write(l.baseFile(), data)
}

func (l layer) unmount() error {
	if err := unix.Unmount(l.merged(), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		return err
	}
	return os.Remove(l.merged())
}

// remove renames the layer first, since half of it must not be taken for the whole.
func (l layer) remove() error {
	trash := filepath.Join(l.keyDir(), "trash")
	err := errors.Join(os.RemoveAll(trash), os.Rename(l.dir(), trash), os.RemoveAll(trash))
	_ = os.Remove(l.keyDir()) // unless it has more
	return err
}

// yieldTo removes a layer that is not mounted, but keeps the changes that the source of another one replaces.
func (l layer) yieldTo(heir layer) error {
	if l.isTouched() {
		if err := l.rebase(l.base(), heir.base()); err != nil {
			return err
		}
	}
	return l.remove()
}

// abandon removes a layer that is not mounted, but keeps its files for the user.
func (l layer) abandon() error {
	if base := l.base(); hasOwnData(l.upper(), Top, base) {
		if err := l.moveAside(Top, base, nil); err != nil {
			return err
		}
	}
	return l.remove()
}

// moveAside takes a file or directory out of a layer that is not mounted. With a record, it can come back.
func (l layer) moveAside(name string, base listing, record *replacement) error {
	isWorthTelling := hasOwnData(l.upper(), name, base)
	if err := os.MkdirAll(l.replaced(), 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(l.replaced(), "")
	if err == nil && record != nil {
		err = record.write(dir)
	}
	if err != nil {
		return err
	}
	kept := filepath.Join(dir, filepath.Base(name))
	if err := durable.Rename(filepath.Join(l.upper(), name), kept); err != nil {
		return err
	}
	if isWorthTelling {
		l.store.OnReplaced(kept)
	}
	return nil
}
