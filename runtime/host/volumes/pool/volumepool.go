// Package pool keeps the volumes of a node in an image file with XFS, where copies share their blocks.
//
//	DATA_DIR/volumes                   a link to volume-pool/mnt/volumes
//	DATA_DIR/volume-pool/volumes.img   the image
//	DATA_DIR/volume-pool/mnt           its mount point
//	DATA_DIR/volume-pool/staged        during a migration: what DATA_DIR/volumes is about to be, or just was
package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/store/durable"
)

const (
	// Folder is the directory in DATA_DIR with the pool.
	Folder     = "volume-pool"
	linkTarget = Folder + "/mnt/" + volumes.Folder
)

// Pool is the pool of a data directory, which need not exist. To change it, hold the lock of that directory.
type Pool struct{ dataDir string }

// At returns the pool of a data directory.
func At(dataDir string) Pool { return Pool{dataDir} }

// Image returns the path of the image file.
func (p Pool) Image() string { return p.xfs().File() }

func (p Pool) dir() string         { return filepath.Join(p.dataDir, Folder) }
func (p Pool) xfs() xfsimage.Image { return xfsimage.Image{Dir: p.dir(), Spare: 1 << 30} }
func (p Pool) staged() string      { return filepath.Join(p.dir(), "staged") }
func (p Pool) content() string     { return filepath.Join(p.dataDir, linkTarget) }
func (p Pool) volumes() string     { return filepath.Join(p.dataDir, volumes.Folder) }

func isPoolLink(path string) bool {
	target, _ := os.Readlink(path)
	return target == linkTarget
}

// Exists reports whether the volumes are in a pool, even if either its link or its image is missing.
func (p Pool) Exists() bool {
	return isPoolLink(p.volumes()) || p.Size() > 0 && !isPoolLink(p.staged())
}

// Available reports whether DATA_DIR/volumes shows the content of the pool.
func (p Pool) Available() bool { return isPoolLink(p.volumes()) && p.xfs().IsMounted() }

// Readable reports whether the volumes in the pool can be listed. Unlike Available, it reads from the pool.
func (p Pool) Readable() bool {
	_, err := os.ReadDir(p.volumes())
	return err == nil && p.Available()
}

// Prepare mounts the pool if there is one. Unless size is 0, it also creates, grows or removes it.
func (p Pool) Prepare(ctx context.Context, size meta.Bytes, log logr.Logger) error {
	if err := errors.Join(p.Mount(ctx), volumes.MountPool(ctx, p.dataDir)); err != nil {
		return err
	}
	if err := p.Migrate(ctx, size, log); err != nil {
		return err
	}
	return p.Grow(size)
}

// Mount makes the pool available, if there is one.
func (p Pool) Mount(ctx context.Context) error {
	if !p.Exists() || p.Available() {
		return nil
	}
	err := p.restoreLink()
	if err == nil {
		err = p.xfs().Mount(ctx, true)
	}
	if err != nil {
		return fmt.Errorf("the volume pool %s cannot be mounted: %w; see warrenctl help storage", p.Image(), err)
	}
	return nil
}

// restoreLink replaces a link that was deleted, or left out of a copy of the data directory.
func (p Pool) restoreLink() error {
	if isPoolLink(p.volumes()) {
		return nil
	}
	if err := unix.Rmdir(p.volumes()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is in its place (%w); move one of them away", p.volumes(), err)
	}
	if err := os.Symlink(linkTarget, p.volumes()); err != nil {
		return err
	}
	return durable.SyncDir(p.dataDir)
}

// Unmount unmounts the pool, or the automatic one, if it is mounted.
func (p Pool) Unmount() error { return errors.Join(volumes.UnmountPool(p.dataDir), p.xfs().Unmount()) }

// Automatic returns the pool that a node without this one makes for some volumes.
func (p Pool) Automatic() xfsimage.Image { return volumes.PoolOf(p.dataDir) }

// StaleCopies returns the xfsimage.Image.StaleCopies of this pool and of the automatic one.
func (p Pool) StaleCopies() []string {
	return append(p.xfs().StaleCopies(), p.Automatic().StaleCopies()...)
}

// UnreadableAutomatic returns the image of the automatic pool if its volumes cannot be listed now, or "".
func (p Pool) UnreadableAutomatic() string {
	automatic := p.Automatic()
	if _, err := os.ReadDir(automatic.Content()); err == nil || automatic.Size() == 0 {
		return ""
	}
	return automatic.File()
}
