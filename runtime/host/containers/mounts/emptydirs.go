package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/machine/gauge"
)

// An emptyDir is the directory emptydirs/TASK/UID/NAME in DATA_DIR, with these entries.
const (
	emptyDirFiles = "files" // what containers mount
	emptyDirLimit = "limit" // a link whose target is the size in bytes, if it has one: making a link is atomic
)

// emptyDirsOf returns the directory that all containers of a task share.
func emptyDirsOf(p layout.Paths, t host.Task) string {
	return p.TaskEmptyDirs(cmp.Or(t.Within, t.Name), t.UID)
}

// mountEmptyDirs adds the emptyDirs of a container to its mounts. The first container of a task that uses one makes it.
func (mk *Maker) mountEmptyDirs(made *Set, t host.Task) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.EmptyDir == nil {
			continue
		}
		dir := filepath.Join(emptyDirsOf(mk.Paths, t), m.EmptyDir.Name)
		if err := mk.makeEmptyDir(dir, m.EmptyDir.Size); err != nil {
			return fmt.Errorf("create emptyDir %s: %w", m.EmptyDir.Name, err)
		}
		made.List = append(made.List, runtimespec.Bind(filepath.Join(dir, emptyDirFiles), m.Target(), runtimespec.Access(m.ReadOnly)))
	}
	return nil
}

// makeEmptyDir makes an emptyDir unless it exists, in which case an earlier container may have chosen its mode. It appears complete.
func (mk *Maker) makeEmptyDir(dir string, size meta.Bytes) error {
	mk.makingEmptyDir.Lock()
	defer mk.makingEmptyDir.Unlock()
	files := filepath.Join(dir, emptyDirFiles)
	if _, err := os.Lstat(files); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	fresh := files + ".new"
	if err := os.MkdirAll(fresh, 0o700); err != nil {
		return err
	}
	if size > 0 {
		if err := os.Symlink(strconv.FormatInt(int64(size), 10), filepath.Join(dir, emptyDirLimit)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if err := os.Chmod(fresh, 0o777); err != nil {
		return err
	}
	return os.Rename(fresh, files)
}

// WatchEmptyDirs returns a channel that gets the reason to evict a task when one of its emptyDirs exceeds its size, until ctx ends.
func (mk *Maker) WatchEmptyDirs(ctx context.Context, task string, uid int64, spawn func(func())) <-chan string {
	top := mk.Paths.TaskEmptyDirs(task, uid)
	entries, _ := os.ReadDir(top) // most tasks have none
	exceeded := make(chan string, len(entries))
	for _, e := range entries {
		text, _ := os.Readlink(filepath.Join(top, e.Name(), emptyDirLimit))
		limit, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			continue
		}
		spawn(func() {
			if gauge.AwaitDiskLimit(ctx, []string{filepath.Join(top, e.Name(), emptyDirFiles)}, limit) > 0 {
				exceeded <- fmt.Sprintf("its emptyDir %s exceeds its size of %s", e.Name(), v1.Size(meta.Bytes(limit)))
			}
		})
	}
	return exceeded
}

// AbandonEmptyDirs puts the emptyDirs of a container's task aside if no container of that task is left, and returns what to remove, or "".
func (mk *Maker) AbandonEmptyDirs(container string, hasContainerOf func(task string) bool) string {
	mk.makingEmptyDir.Lock() // so that no new task of that name gets them meanwhile
	defer mk.makingEmptyDir.Unlock()
	task := v1.TaskOf(container)
	dir := filepath.Join(mk.Paths.EmptyDirs, task)
	if _, err := os.Lstat(dir); err != nil {
		return ""
	}
	if hasContainerOf(task) {
		return ""
	}
	aside := filepath.Join(mk.Paths.EmptyDirs, "."+task)
	if err := os.Rename(dir, aside); err != nil {
		return dir // a full disk may have no room for another name
	}
	return aside
}
