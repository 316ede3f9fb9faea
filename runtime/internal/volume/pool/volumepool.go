// Package pool keeps the volumes of a node in an image file with XFS, where copies share their blocks.
//
//	DATA_DIR/volumes                   a link to volume-pool/mnt/volumes
//	DATA_DIR/volume-pool/volumes.img   the image
//	DATA_DIR/volume-pool/mnt           its mount point
//	DATA_DIR/volume-pool/staged        during a migration: what DATA_DIR/volumes is about to be, or just was
//
// Beneath the mount, mnt/volumes is a file. So without the pool, a volume can be neither written nor taken for absent.
package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/go-logr/logr"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host/volumes"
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
func (p Pool) Image() string { return filepath.Join(p.dir(), "volumes.img") }

func (p Pool) dir() string        { return filepath.Join(p.dataDir, Folder) }
func (p Pool) mountPoint() string { return filepath.Join(p.dir(), "mnt") }
func (p Pool) staged() string     { return filepath.Join(p.dir(), "staged") }
func (p Pool) content() string    { return filepath.Join(p.dataDir, linkTarget) }
func (p Pool) volumes() string    { return filepath.Join(p.dataDir, volumes.Folder) }

func isPoolLink(path string) bool {
	target, _ := os.Readlink(path)
	return target == linkTarget
}

// Exists reports whether the volumes are in a pool, even if either its link or its image is missing.
func (p Pool) Exists() bool {
	return isPoolLink(p.volumes()) || p.Size() > 0 && !isPoolLink(p.staged())
}

// Available reports whether DATA_DIR/volumes shows the content of the pool.
func (p Pool) Available() bool { return isPoolLink(p.volumes()) && p.isMounted() }

// Readable reports whether the volumes in the pool can be listed. Unlike Available, it reads from the pool.
func (p Pool) Readable() bool {
	_, err := os.ReadDir(p.volumes())
	return err == nil && p.Available()
}

func (p Pool) isMounted() bool {
	mounted, err := mountinfo.Mounted(p.mountPoint())
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // an XFS that has shut down cannot be examined
		dir, _ := filepath.EvalSymlinks(p.dir())
		path := filepath.Join(dir, filepath.Base(p.mountPoint()))
		mounts, _ := mountinfo.GetMounts(mountinfo.SingleEntryFilter(path))
		return len(mounts) > 0
	}
	return mounted
}

// Prepare mounts the pool if there is one. Unless size is 0, it also creates, grows or removes it.
func (p Pool) Prepare(ctx context.Context, size meta.Bytes, log logr.Logger) error {
	if err := p.Mount(ctx); err != nil {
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
		err = p.mount(ctx)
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

func (p Pool) mount(ctx context.Context) error {
	if p.isMounted() {
		return nil
	}
	if err := errors.Join(p.makeMountPoint(), checkKernel()); err != nil {
		return err
	}
	device, err := openLoop(ctx, p.Image())
	if err != nil {
		return err
	}
	defer device.Close()
	if err := mountXFS(device.Name(), p.mountPoint()); err != nil {
		return err
	}
	refuseDiscards(device)
	return nil
}

func (p Pool) makeMountPoint() error {
	if _, err := os.Lstat(p.content()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(p.mountPoint(), 0o700); err != nil {
		return err
	}
	const text = "The volume pool is not mounted. See: warrenctl help storage\n"
	return errors.Join(durable.WriteBlocking(p.content(), []byte(text)), durable.SyncDir(p.dir()))
}

// Unmount unmounts the pool if it is mounted. The kernel frees the loop device when its last user is gone.
func (p Pool) Unmount() error {
	if !p.isMounted() {
		return nil
	}
	if device, _ := findLoop(p.Image()); device != nil {
		allowDiscards(device)
		device.Close()
	}
	if err := unix.Unmount(p.mountPoint(), unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount the volume pool at %s: %w", p.mountPoint(), err)
	}
	return nil
}
