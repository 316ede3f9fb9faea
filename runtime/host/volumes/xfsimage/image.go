// Package xfsimage keeps an XFS file system in an image file, for disks whose own files cannot share blocks.
//
//	volumes.img   the image
//	mnt/volumes   its content
//
// Beneath the mount, mnt/volumes is a file. So without the image, a volume can be neither written nor taken for absent.
package xfsimage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store/durable"
)

// Image is a directory with an image and its mount point. It need not exist.
type Image struct {
	Dir string
	// Spare is what the image leaves free on its disk, or a tenth of the disk if that is less.
	Spare meta.Bytes
}

// File returns the path of the image file.
func (m Image) File() string { return filepath.Join(m.Dir, "volumes.img") }

// MountPoint returns where the file system is mounted.
func (m Image) MountPoint() string { return filepath.Join(m.Dir, "mnt") }

// Content returns the directory for volumes in the file system.
func (m Image) Content() string { return filepath.Join(m.MountPoint(), "volumes") }

// Create writes an empty file system. It fills the image only after Mount and Grow.
func (m Image) Create(size meta.Bytes) error {
	image, err := os.OpenFile(m.File(), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer image.Close()
	if err := m.allocate(size); err != nil {
		return err
	}
	return errors.Join(format(image, size), durable.SyncDir(m.Dir))
}

// IsMounted reports whether the file system is mounted, even if it has shut down.
func (m Image) IsMounted() bool {
	mounted, err := mountinfo.Mounted(m.MountPoint())
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // an XFS that has shut down cannot be examined
		dir, _ := filepath.EvalSymlinks(m.Dir)
		path := filepath.Join(dir, filepath.Base(m.MountPoint()))
		mounts, _ := mountinfo.GetMounts(mountinfo.SingleEntryFilter(path))
		return len(mounts) > 0
	}
	return mounted
}

// Mount mounts the file system unless it is mounted, optionally with project quotas.
func (m Image) Mount(ctx context.Context, quotas bool) error {
	if m.IsMounted() {
		return nil
	}
	if err := errors.Join(m.makeMountPoint(), CheckKernel()); err != nil {
		return err
	}
	device, err := openLoop(ctx, m.File())
	if err != nil {
		return err
	}
	defer device.Close()
	if err := m.mountNotingRepair(device.Name(), quotas); err != nil {
		return err
	}
	refuseDiscards(device)
	return nil
}

const stalePrefix = "stale-copy-"

// StaleCopies returns the directories that Mount has found beneath the mount point, and put aside.
func (m Image) StaleCopies() []string {
	dirs, _ := filepath.Glob(filepath.Join(m.Dir, stalePrefix+"*"))
	return dirs
}

func (m Image) makeMountPoint() error {
	// A copy of a mounted pool has left data that would be used whenever the mount fails.
	if info, err := os.Lstat(m.Content()); err == nil && info.IsDir() && m.Size() > 0 {
		if err := durable.Rename(m.Content(), filepath.Join(m.Dir, stalePrefix+time.Now().UTC().Format("20060102-150405"))); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(m.Content()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(m.MountPoint(), 0o700); err != nil {
		return err
	}
	const text = "The volume pool is not mounted. See: warrenctl help storage\n"
	return errors.Join(durable.WriteBlocking(m.Content(), []byte(text)), durable.SyncDir(m.Dir))
}

// Unmount unmounts the pool if it is mounted. The kernel frees the loop device when its last user is gone.
func (m Image) Unmount() error {
	if !m.IsMounted() {
		return nil
	}
	if device, _ := findLoop(m.File()); device != nil {
		allowDiscards(device)
		device.Close()
	}
	if err := unix.Unmount(m.MountPoint(), unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount the volume pool at %s: %w", m.MountPoint(), err)
	}
	return nil
}
