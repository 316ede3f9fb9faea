package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/node/machine/nodeops"
)

// Retirement returns the service that wipes nodes. fallback returns the release to which this node can go back, or "".
func (o *Operations) Retirement(router *nodeops.Router, box nodeops.BlankBox, fallback func() string) *nodeops.Retirement {
	return &nodeops.Retirement{
		Router: router, Box: box, Restart: o.Restart,
		Obstacles: func(ctx context.Context) []string {
			if o.adoptedLocks() == nil {
				return []string{"it is still starting"}
			}
			if fallback() != "" { // the wipe would remove the program that its guard is watching
				return []string{"its upgrade is not confirmed yet"}
			}
			plan, err := o.planRestart(ctx) // both the wipe and the way back begin with a restart
			if err != nil {
				return []string{err.Error()}
			}
			return append(plan.Risks, o.migrationRisks(ctx, router.Local.Name())...)
		},
		StopTasks: func(ctx context.Context) error {
			h, err := o.Hosts.Local()
			if err != nil {
				return err
			}
			return h.StopInOrder(ctx)
		},
	}
}

// Wipe is Reset for the process that has the run directory, and spares some entries of the data directory. It leaves
// the marks of the disks and the unit of the tasks, which the next node needs, too. It can be repeated by another process.
func (t LeftTasks) Wipe(ctx context.Context, spared ...string) error {
	lock, err := membership.LockDir(t.DataDir, 0o700)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if membership.CheckNode(t.DataDir) == nil {
		if err := errors.Join(removeTasks(ctx, t.DataDir, t.RunDir, t.Containerd), daemon.StopAll(ctx, t.RunDir)); err != nil {
			return err
		}
	}
	if err := pool.At(t.DataDir).Unmount(); err != nil {
		return err
	}
	isLinked, err := emptyLinkedVolumes(t.DataDir)
	if err != nil {
		return err
	}
	if isLinked {
		spared = append(spared, volumes.Folder)
	}
	err = errors.Join(
		removeAllBut(t.RunDir, os.RemoveAll, membership.LockFile, server.SocketName, runMark),
		removeAllBut(t.DataDir, volumes.RemoveAll, append(spared, membership.LockFile, membership.IdentityFile)...))
	if err != nil {
		return err
	}
	if err := osfile.IgnoreMissing(os.Remove(filepath.Join(t.DataDir, membership.IdentityFile))); err != nil {
		return err
	}
	return errors.Join(syncDiskOf(t.DataDir), osfile.IgnoreMissing(syncDiskOf(filepath.Join(t.DataDir, volumes.Folder))))
}

// emptyLinkedVolumes empties the folder of the volumes if that is a link out of the data directory, as to another disk.
func emptyLinkedVolumes(dataDir string) (isLinked bool, _ error) {
	data, err := filepath.EvalSymlinks(dataDir)
	if err != nil {
		return false, err
	}
	target, err := filepath.EvalSymlinks(filepath.Join(dataDir, volumes.Folder))
	if err != nil || strings.HasPrefix(target+"/", data+"/") {
		return false, osfile.IgnoreMissing(err)
	}
	toData, _ := filepath.Rel(target, data) // both are absolute
	first, _, _ := strings.Cut(toData, "/") // the data directory may be on that disk, too
	return true, removeAllBut(target, volumes.RemoveAll, first)
}

func removeAllBut(dir string, remove func(string) error, spared ...string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !slices.Contains(spared, e.Name()) {
			err = errors.Join(err, remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// syncDiskOf keeps a power cut from bringing back what was removed.
func syncDiskOf(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
