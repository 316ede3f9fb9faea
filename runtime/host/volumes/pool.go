package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// On ext4, volumes with a standby are in an image with XFS, the automatic pool:
//
//	volumes/pool/volumes.img
//	volumes/pool/mnt/volumes/db-17/data
//	volumes/.new-pool/                    a pool that is being created or removed; it has no data
const (
	poolDir = "pool"
	// minPoolRoom is what a disk has to spare for a new pool.
	minPoolRoom = 2 * xfsimage.MinSize
	// poolSpare is a little above the level at which a node stops the task that fills its disk.
	poolSpare = 384 << 20
)

// poolMu is held while a pool is mounted, created, grown or removed, and while an entry changes its root.
var poolMu sync.Mutex

// PoolOf returns the automatic pool of the node with this data directory. It need not exist.
func PoolOf(dataDir string) xfsimage.Image { return foldersOf(dataDir).pool() }

func (f folders) pool() xfsimage.Image {
	return xfsimage.Image{Dir: filepath.Join(f.dir, poolDir), Spare: poolSpare}
}

func (f folders) stagedPool() xfsimage.Image {
	return xfsimage.Image{Dir: filepath.Join(f.dir, newPrefix+poolDir), Spare: poolSpare}
}

func (f folders) hasPool() bool { return osfile.Exists(f.pool().Dir) }

// MountPool mounts the automatic pool if there is one, and completes what a crash has interrupted.
func MountPool(ctx context.Context, dataDir string) error { return foldersOf(dataDir).mountPool(ctx) }

func (f folders) mountPool(ctx context.Context) error {
	poolMu.Lock()
	defer poolMu.Unlock()
	_ = f.removeStagedPool() // it only takes space
	if f.hasPool() {
		if err := f.mount(ctx, f.pool()); err != nil {
			return fmt.Errorf("the volume pool %s cannot be used: %w; see warrenctl help storage", f.pool().File(), err)
		}
	}
	return f.completeRelocations()
}

// mount enforces sizes only if the disk does, or a volume that exceeds its size would stop when it comes here.
func (f folders) mount(ctx context.Context, pool xfsimage.Image) error {
	disk, err := os.Open(f.dir)
	if err != nil {
		return err
	}
	defer disk.Close()
	if err := pool.Mount(ctx, enforcesQuotas(disk)); err != nil {
		return err
	}
	if _, err := os.Stat(pool.Content()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return makeDir(pool.Content())
}

// UnmountPool unmounts the automatic pool if it is mounted.
func UnmountPool(dataDir string) error {
	f := foldersOf(dataDir)
	return errors.Join(f.stagedPool().Unmount(), f.pool().Unmount())
}

// storageOf returns what a directory is on.
func (f folders) storageOf(dir string) v1.VolumeStorage {
	disk, _ := xfsimage.StatDisk(dir)
	switch kind := uint32(disk.Type); {
	case kind != unix.XFS_SUPER_MAGIC && kind != unix.BTRFS_SUPER_MAGIC:
		return v1.StoragePlain
	case f.inPool(dir):
		return v1.StoragePool
	}
	return v1.StorageReflink
}

// poolObstacle returns why the disk cannot get a pool. Its text has no measurements, since the node reports it.
func (f folders) poolObstacle() error {
	switch disk, _ := xfsimage.StatDisk(f.dir); {
	case f.hasPool():
		return nil
	case disk.Type != unix.EXT4_SUPER_MAGIC:
		return errors.New("the volumes are on neither ext4, XFS nor Btrfs")
	case f.pool().Room() < minPoolRoom:
		return errors.New("the disk has too little free space for a pool, which needs 1.4 GiB")
	}
	return xfsimage.CheckKernel()
}

// ensurePool creates the pool unless it exists.
func (f folders) ensurePool(ctx context.Context) error {
	poolMu.Lock()
	defer poolMu.Unlock()
	if err := f.poolObstacle(); err != nil || f.hasPool() {
		return err
	}
	if err := f.createPool(ctx); err != nil {
		return errors.Join(fmt.Errorf("create a pool: %w", err), f.removeStagedPool())
	}
	return nil
}

func (f folders) createPool(ctx context.Context) error {
	staged := f.stagedPool()
	if err := errors.Join(f.removeStagedPool(), makeDir(f.dir), os.Mkdir(staged.Dir, 0o700)); err != nil {
		return err
	}
	if err := staged.Create(staged.InitialSize()); err != nil {
		return err
	}
	if err := f.mount(ctx, staged); err != nil {
		return err
	}
	space := spaceOf(staged)
	if err := staged.Resize(staged.Size() - space.surplus(space.wanted(poolDemand{}))); err != nil {
		return err
	}
	return durable.Rename(staged.Dir, f.pool().Dir)
}

func (f folders) removeStagedPool() error {
	staged := f.stagedPool()
	if !osfile.Exists(staged.Dir) {
		return nil
	}
	if err := staged.Unmount(); err != nil {
		return err
	}
	return os.RemoveAll(staged.Dir)
}

// poolEntries returns the entries in the pool, and the folders that only hold entries, innermost first.
func (f folders) poolEntries() (entries, holders []string, err error) {
	err = fs.WalkDir(os.DirFS(f.pool().Content()), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if slices.Contains([]string{".", keptDir, snapshotsDir, baselinesDir}, name) || filepath.Dir(name) == snapshotsDir {
			holders = slices.Insert(holders, 0, name)
			return nil
		}
		if entries = append(entries, name); e.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	return entries, holders, err
}

// removeEmptyPool gives the space of the pool back. It fails if anything is in it: rmdir decides that, not a listing.
func (f folders) removeEmptyPool() error {
	poolMu.Lock()
	defer poolMu.Unlock()
	_, holders, err := f.poolEntries()
	if err := errors.Join(err, f.removeStagedPool()); err != nil {
		return err
	}
	for _, name := range holders {
		if err := os.Remove(filepath.Join(f.pool().Content(), name)); err != nil {
			return err
		}
	}
	if err := durable.Rename(f.pool().Dir, f.stagedPool().Dir); err != nil {
		return err
	}
	return f.removeStagedPool()
}
