package mounts

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
)

// localTime is the file with the time zone of a container.
const localTime = "/etc/localtime"

// mountedZone is the file in /etc on which a mount at LocalTime lands.
const mountedZone = "localtime.mounted"

// redirectLocalTime points an image's link from LocalTime to one of its zones at an empty file. runc follows the link,
// so a mount there would otherwise replace that zone, which is usually UTC. The link stays a link, since entry points
// replace it.
//
// The change goes straight into the top directory, because unmounting a writable overlay syncs the whole disk.
func redirectLocalTime(ctx context.Context, rootfs []mount.Mount) error {
	upper := upperDirsIn(rootfs)
	if len(upper) != 1 {
		return nil
	}
	var etc fs.FileInfo
	err := withFiles(ctx, rootfs, func(root string) error {
		etc = etcWithZoneLink(root)
		return nil
	})
	if err != nil || etc == nil {
		return err
	}
	// A task that keeps its files may have the directory already. It is no link then, or the overlay would show that.
	dir := filepath.Join(upper[0], "etc")
	if err := makeDirLike(dir, etc); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	link, target := filepath.Join(upper[0], localTime), filepath.Join(dir, mountedZone)
	if err := errors.Join(os.RemoveAll(link), os.RemoveAll(target)); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(target, nil, 0o600), os.Symlink(mountedZone, link))
}

// etcWithZoneLink describes /etc, or returns nil unless that is a directory whose localtime is a link to a zone.
func etcWithZoneLink(root string) fs.FileInfo {
	etc, err := os.Lstat(filepath.Join(root, "etc"))
	if err != nil || !etc.IsDir() {
		return nil
	}
	if zone, _ := os.Readlink(filepath.Join(root, localTime)); !strings.Contains(zone, "zoneinfo/") {
		return nil
	}
	return etc
}
