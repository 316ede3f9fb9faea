package datadisk

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// FileSystemID tells apart the disks that take turns at a directory, which need not exist. It is "" if nothing does.
func FileSystemID(dir string) string {
	var file unix.Stat_t
	for unix.Stat(dir, &file) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	links, _ := filepath.Glob("/dev/disk/by-uuid/*") // the pattern is valid
	for _, link := range links {
		var device unix.Stat_t
		if unix.Stat(link, &device) == nil && device.Rdev == file.Dev {
			return filepath.Base(link)
		}
	}
	// Without udev, this serves for ext4 and Btrfs. FAT and XFS give only the number of the device.
	var system unix.Statfs_t
	if unix.Statfs(dir, &system) != nil || system.Fsid == (unix.Fsid{}) {
		return ""
	}
	return fmt.Sprint(system.Fsid.Val)
}
