package pool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/internal/osfile"
)

// ErrInUse means that the volumes cannot be migrated before their tasks have stopped.
var ErrInUse = errors.New("tasks are using volumes; reboot, or run warren stop --tasks and start warren again")

// Check returns why Prepare would fail, as far as that is known without changing anything.
func (p Pool) Check(size meta.Bytes) error {
	switch {
	case p.replacesAutomatic(size):
		return p.checkDissolution(size)
	case p.needsCreation(size):
		return p.checkCreation(size)
	case !p.Exists():
		return nil
	case p.Size() == 0:
		return fmt.Errorf("%s is missing", p.Image())
	case size == Off && p.Available():
		return p.checkRemoval()
	}
	return errors.Join(xfsimage.CheckKernel(), p.xfs().CheckRoomFor(max(size, p.Size())))
}

// Ignored returns why a size has no effect, or "".
func (p Pool) Ignored(size meta.Bytes) string {
	switch {
	case size <= 0:
	case p.Exists() && size < p.Size():
		return fmt.Sprintf("--volume-pool %s is ignored: the pool has %s, and cannot shrink", size, p.Size())
	case !p.Exists() && p.diskSharesBlocks():
		return fmt.Sprintf("--volume-pool is ignored: %s is on XFS or Btrfs, which need no pool", p.volumes())
	case !p.Exists() && p.xfs().CopyOnWriteDisk() != "":
		return fmt.Sprintf("--volume-pool is ignored: %s cannot reserve space for a pool; mount XFS at %s instead",
			p.xfs().CopyOnWriteDisk(), p.volumes())
	}
	return ""
}

func (p Pool) needsCreation(size meta.Bytes) bool {
	return size > 0 && !p.Exists() && !p.diskSharesBlocks() && p.xfs().CopyOnWriteDisk() == ""
}

// CheckReserved returns an error for a pool that works, but on a file system that cannot reserve its space.
func (p Pool) CheckReserved() error {
	kind := p.xfs().CopyOnWriteDisk()
	if kind == "" || !p.Exists() {
		return nil
	}
	return fmt.Errorf("%s cannot reserve space for the volume pool, so all volumes fail if the disk of %s fills up; "+
		"keep space free there, or remove the pool", kind, p.dataDir)
}

func (p Pool) diskSharesBlocks() bool {
	disk, _ := xfsimage.StatDisk(p.volumes())
	kind := uint32(disk.Type)
	return kind == unix.XFS_SUPER_MAGIC || kind == unix.BTRFS_SUPER_MAGIC
}

func (p Pool) checkCreation(size meta.Bytes) error {
	if err := xfsimage.CheckKernel(); err != nil {
		return err
	}
	if _, err := os.Readlink(p.volumes()); err == nil {
		return fmt.Errorf("%s is a link to another place; use XFS there instead of a pool", p.volumes())
	}
	automatic := p.Automatic()
	pooled := volumes.CopySize(automatic.Content())
	freed := automatic.Usable() - pooled
	if err := p.xfs().CheckRoomFor(size - freed); err != nil {
		return fmt.Errorf("%w, or choose a smaller size", err)
	}
	if used := volumes.CopySize(p.volumes()) - volumes.CopySize(automatic.Dir) + pooled; size < xfsimage.SizeFor(used) {
		return fmt.Errorf("the volumes and their snapshots take %s; choose a size above %s",
			v1.Size(used), v1.Size(xfsimage.SizeFor(used)))
	}
	return checkMovable(p.volumes())
}

// checkDissolution also checks the pool that is to follow, so that the volumes are not left with none.
func (p Pool) checkDissolution(size meta.Bytes) error {
	automatic := p.Automatic()
	if err := automatic.CheckRoom(volumes.CopySize(automatic.Content())); err != nil {
		return fmt.Errorf("%w, or delete snapshots", err)
	}
	if err := checkMovable(automatic.Content()); err != nil || size == Off {
		return err
	}
	return p.checkCreation(size)
}

func (p Pool) checkRemoval() error {
	if err := p.xfs().CheckRoom(volumes.CopySize(p.content())); err != nil {
		return fmt.Errorf("%w, or delete snapshots", err)
	}
	return checkMovable(p.content())
}

// checkMovable fails if something is mounted in a directory, or if a part of it is mounted elsewhere.
func checkMovable(dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return err
	}
	var disk *mountinfo.Info
	for _, m := range mounts {
		isAutomaticPool := m.Mountpoint == volumes.PoolOf(filepath.Dir(dir)).MountPoint()
		if isWithin(m.Mountpoint, dir) && !isAutomaticPool {
			return fmt.Errorf("%s is a separate disk, which cannot be moved along", m.Mountpoint)
		}
		if isWithin(dir, m.Mountpoint) && (disk == nil || len(m.Mountpoint) >= len(disk.Mountpoint)) {
			disk = m
		}
	}
	if disk == nil {
		return fmt.Errorf("cannot find the mount of %s", dir)
	}
	root := filepath.Join(disk.Root, strings.TrimPrefix(dir, disk.Mountpoint))
	return checkUnmounted(func(m *mountinfo.Info) (skip, stop bool) {
		found := m.Major == disk.Major && m.Minor == disk.Minor && isWithin(m.Root, root)
		return !found, found
	})
}

// checkUnmounted returns ErrInUse if any process has a mount that a filter selects.
func checkUnmounted(filter mountinfo.FilterFunc) error {
	tables, err := filepath.Glob("/proc/[0-9]*/mountinfo")
	for _, path := range tables {
		table, err := os.Open(path)
		if err != nil {
			continue // the process has ended
		}
		found, _ := mountinfo.GetMountsFromReader(table, filter)
		table.Close()
		if len(found) > 0 {
			return ErrInUse
		}
	}
	return err
}

func isWithin(path, dir string) bool {
	return dir == "/" || strings.HasPrefix(path+"/", dir+"/")
}
