package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"

	"warren.io/warren/runtime/host/containerd/images"
)

// snapshotKey names the root file system of an attempt that has one.
func (c *container) snapshotKey() string {
	if r, ok := c.h.roots.claim(c.name); ok {
		return r.key
	}
	return c.ownSnapshotKey()
}

// ownSnapshotKey names a root file system that is not from the pool. A task that keeps its files has one for all attempts.
func (c *container) ownSnapshotKey() string {
	attempt := c.rec.attempt
	if c.rec.keepFiles {
		attempt = 0
	}
	return rootKey(c.name, c.rec.uid, attempt)
}

func rootKey(container string, uid int64, attempt int) string {
	return fmt.Sprintf("%s%s-%d-%d", images.TaskPrefix, container, uid, attempt)
}

// makeRootFS returns an empty writable layer on the image, unless the task keeps that of an earlier attempt.
func (c *container) makeRootFS(ctx context.Context, img *images.Image) ([]mount.Mount, error) {
	// Release 0.2.2 enforces a disk limit only on a snapshot with the attempt's name.
	if !c.rec.keepFiles && c.rec.diskLimit == 0 {
		return c.makePooledRoot(ctx, img.ChainID)
	}
	if err := c.removePooledRoot(ctx); err != nil {
		return nil, err
	}
	s, key := c.h.client.SnapshotService(images.Snapshotter), c.ownSnapshotKey()
	if c.rec.keepFiles {
		switch kept, err := s.Stat(ctx, key); {
		case err == nil && kept.Parent == img.ChainID:
			return s.Mounts(ctx, key)
		case err != nil && !errdefs.IsNotFound(err):
			return nil, err
		}
	}
	mounts, err := s.Prepare(ctx, key, img.ChainID, images.GCRoot)
	if !errdefs.IsAlreadyExists(err) {
		return mounts, err
	}
	if err := s.Remove(ctx, key); err != nil {
		return nil, err
	}
	return s.Prepare(ctx, key, img.ChainID, images.GCRoot)
}

// makePooledRoot reuses the spare of this container or of another one, or else makes a snapshot.
func (c *container) makePooledRoot(ctx context.Context, chain string) ([]mount.Mount, error) {
	r, ok := c.h.roots.claim(c.name)
	if !ok {
		r, ok = c.h.roots.take(c.name, chain)
	}
	if ok && r.fresh != nil && r.chain == chain {
		if mounts, err := c.h.renewRoot(ctx, r); err == nil { // otherwise a new snapshot may work
			return mounts, nil
		}
	}
	if err := c.removePooledRoot(ctx); err != nil {
		return nil, err
	}
	r = newPooledRoot()
	c.h.roots.hold(c.name, r)
	mounts, err := c.h.client.SnapshotService(images.Snapshotter).Prepare(ctx, r.key, chain, images.GCRoot)
	if dirs := upperDirsIn(mounts); len(dirs) == 1 {
		r.chain = chain
		r.fresh, err = os.Stat(dirs[0])
		c.h.roots.hold(c.name, r)
	}
	return mounts, err
}

// renewRoot gives a spare a new top directory. That fails if anything is left of the old one.
func (e *env) renewRoot(ctx context.Context, r pooledRoot) ([]mount.Mount, error) {
	mounts, err := e.client.SnapshotService(images.Snapshotter).Mounts(ctx, r.key)
	for _, dir := range upperDirsIn(mounts) {
		err = errors.Join(err, makeDirLike(dir, r.fresh))
	}
	return mounts, err
}

func makeDirLike(dir string, model fs.FileInfo) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	owner := model.Sys().(*syscall.Stat_t)
	return errors.Join(os.Lchown(dir, int(owner.Uid), int(owner.Gid)), os.Chmod(dir, model.Mode()))
}

// releaseRootFS removes what an attempt has written outside of its mounts. Another attempt may get its snapshot.
func (c *container) releaseRootFS(ctx context.Context) error {
	r, ok := c.h.roots.claim(c.name)
	if !ok || r.fresh == nil {
		return c.removeRootFS(ctx)
	}
	if err := c.h.removeRootFiles(ctx, r.key); err != nil {
		return err
	}
	c.h.roots.offer(c.name, r)
	return nil
}

// removeRootFS is like releaseRootFS, but leaves no snapshot.
func (c *container) removeRootFS(ctx context.Context) error {
	return errors.Join(c.removePooledRoot(ctx), c.h.removeRoot(ctx, c.ownSnapshotKey()))
}

func (c *container) removePooledRoot(ctx context.Context) error {
	r, ok := c.h.roots.claim(c.name)
	if !ok {
		return nil
	}
	if err := c.h.removeRoot(ctx, r.key); err != nil {
		return err
	}
	c.h.roots.forget(c.name)
	return nil
}

// removeSpareRoots removes the snapshots that wait for reuse, so that the layers below them can go.
func (e *env) removeSpareRoots(ctx context.Context) (err error) {
	for _, key := range e.roots.dropSpares() {
		err = errors.Join(err, e.removeSnapshot(ctx, key))
	}
	return err
}

func (e *env) removeRoot(ctx context.Context, key string) error {
	// containerd would remove the files later, and not at all on a full disk, since it has to write something first.
	if err := e.removeRootFiles(ctx, key); err != nil {
		return err
	}
	if err := e.removeSnapshot(ctx, key); err != nil {
		return fmt.Errorf("remove root file system: %w", err)
	}
	return nil
}

func (e *env) removeRootFiles(ctx context.Context, key string) error {
	dirs, err := upperDirs(ctx, e.client.SnapshotService(images.Snapshotter), key)
	if errdefs.IsNotFound(err) {
		err = nil
	}
	for _, dir := range dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		return fmt.Errorf("remove files: %w", err)
	}
	return nil
}

// upperDirs returns the directories with what a task has written to its root file system.
func upperDirs(ctx context.Context, all snapshots.Snapshotter, key string) ([]string, error) {
	layers, err := all.Mounts(ctx, key)
	return upperDirsIn(layers), err
}

func upperDirsIn(layers []mount.Mount) (dirs []string) {
	for _, layer := range layers {
		for _, option := range layer.Options {
			if upper, ok := strings.CutPrefix(option, "upperdir="); ok {
				dirs = append(dirs, upper)
			}
		}
	}
	return dirs
}
