package mounts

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

	"warren.io/warren/runtime/host/images"
)

// This file makes, reuses and removes the root file systems of containers, and reads their files.

// RootAttempt is an attempt of a container that needs a root file system.
type RootAttempt struct {
	Container string
	UID       int64
	Number    int
	KeepFiles bool
}

// Key names the root file system of an attempt that has one.
func (p *RootPool) Key(a RootAttempt) string {
	if r, ok := p.claim(a.Container); ok {
		return r.key
	}
	return a.OwnKey()
}

// OwnKey names a root file system that is not from the pool. A task that keeps its files has one for all attempts.
func (a RootAttempt) OwnKey() string {
	attempt := a.Number
	if a.KeepFiles {
		attempt = 0
	}
	return fmt.Sprintf("%s%s-%d-%d", images.TaskPrefix, a.Container, a.UID, attempt)
}

// Make returns an empty writable layer on the image, unless the task keeps that of an earlier attempt.
func (p *RootPool) Make(ctx context.Context, a RootAttempt, img *images.Image) ([]mount.Mount, error) {
	if !a.KeepFiles {
		return p.makePooledRoot(ctx, a, img.ChainID)
	}
	if err := p.removePooledRoot(ctx, a); err != nil {
		return nil, err
	}
	s, key := p.snapshots(), a.OwnKey()
	switch kept, err := s.Stat(ctx, key); {
	case err == nil && kept.Parent == img.ChainID:
		return s.Mounts(ctx, key)
	case err != nil && !errdefs.IsNotFound(err):
		return nil, err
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
func (p *RootPool) makePooledRoot(ctx context.Context, a RootAttempt, chain string) ([]mount.Mount, error) {
	r, ok := p.claim(a.Container)
	if !ok {
		r, ok = p.take(a.Container, chain)
	}
	if ok && r.fresh != nil && r.chain == chain {
		if mounts, err := p.renewRoot(ctx, r); err == nil { // otherwise a new snapshot may work
			return mounts, nil
		}
	}
	if err := p.removePooledRoot(ctx, a); err != nil {
		return nil, err
	}
	r = newPooledRoot()
	p.hold(a.Container, r)
	mounts, err := p.snapshots().Prepare(ctx, r.key, chain, images.GCRoot)
	if dirs := upperDirsIn(mounts); len(dirs) == 1 {
		r.chain = chain
		r.fresh, err = os.Stat(dirs[0])
		p.hold(a.Container, r)
	}
	return mounts, err
}

// renewRoot gives a spare a new top directory. That fails if anything is left of the old one.
func (p *RootPool) renewRoot(ctx context.Context, r pooledRoot) ([]mount.Mount, error) {
	mounts, err := p.snapshots().Mounts(ctx, r.key)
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

// Release removes what an attempt has written outside of its mounts. Another attempt may get its snapshot.
func (p *RootPool) Release(ctx context.Context, a RootAttempt) error {
	r, ok := p.claim(a.Container)
	if !ok || r.fresh == nil {
		return p.Remove(ctx, a)
	}
	if err := p.removeRootFiles(ctx, r.key); err != nil {
		return err
	}
	p.offer(a.Container, r)
	return nil
}

// Remove is like Release, but leaves no snapshot.
func (p *RootPool) Remove(ctx context.Context, a RootAttempt) error {
	return errors.Join(p.removePooledRoot(ctx, a), p.removeRoot(ctx, a.OwnKey()))
}

func (p *RootPool) removePooledRoot(ctx context.Context, a RootAttempt) error {
	r, ok := p.claim(a.Container)
	if !ok {
		return nil
	}
	if err := p.removeRoot(ctx, r.key); err != nil {
		return err
	}
	p.forget(a.Container)
	return nil
}

// RemoveSpares removes the snapshots that wait for reuse, so that the layers below them can go.
func (p *RootPool) RemoveSpares(ctx context.Context) (err error) {
	for _, key := range p.dropSpares() {
		err = errors.Join(err, p.RemoveSnapshot(ctx, key))
	}
	return err
}

func (p *RootPool) removeRoot(ctx context.Context, key string) error {
	// containerd would remove the files later, and not at all on a full disk, since it has to write something first.
	if err := p.removeRootFiles(ctx, key); err != nil {
		return err
	}
	if err := p.RemoveSnapshot(ctx, key); err != nil {
		return fmt.Errorf("remove root file system: %w", err)
	}
	return nil
}

func (p *RootPool) removeRootFiles(ctx context.Context, key string) error {
	dirs, err := p.UpperDirs(ctx, key)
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

// UpperDirs returns the directories with what a task has written to its root file system.
func (p *RootPool) UpperDirs(ctx context.Context, key string) ([]string, error) {
	layers, err := p.snapshots().Mounts(ctx, key)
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

// Unused returns the root file systems that no container refers to.
func (p *RootPool) Unused(ctx context.Context) (names []string, err error) {
	used := map[string]bool{}
	all, err := p.Client.ContainerService().List(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		used[c.SnapshotKey] = true
	}
	err = p.snapshots().Walk(ctx, func(_ context.Context, s snapshots.Info) error {
		if strings.HasPrefix(s.Name, images.TaskPrefix) && !used[s.Name] {
			names = append(names, s.Name)
		}
		return nil
	})
	if errdefs.IsNotFound(err) {
		err = nil
	}
	return names, err
}

// RemoveSnapshot removes a root file system by its key, if it exists.
func (p *RootPool) RemoveSnapshot(ctx context.Context, name string) error {
	if err := p.snapshots().Remove(ctx, name); !errdefs.IsNotFound(err) {
		return err
	}
	return nil
}

func (p *RootPool) snapshots() snapshots.Snapshotter {
	return p.Client.SnapshotService(images.Snapshotter)
}
