package volumes

import (
	"context"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// A node that returns after a failover may have no room for a copy beside the data that it keeps. The two then share
// their blocks if they can. The kept data gives up nothing: the lost writes are of use only in a database that starts.

// keptAtFailover returns the directory that this node has last put aside for a failover or a restore, or "".
func (k *custodian) keptAtFailover(v host.Volume) (dir string) {
	newest := v.Standby.Failover
	for _, id := range k.ids(keptDir) {
		name, number := v1.ParseDataID(id)
		hasName := name == v.Name+custody.DivergedSuffix || name == v.Name+custody.PartialSuffix
		isOwn := hasName && readMark(k.find(keptDir, id)).UID == v.UID // an earlier volume may have had the name
		if isOwn && number >= newest {
			dir, newest = k.find(keptDir, id), number
		}
	}
	return dir
}

// isCrowdedOut reports whether the copy after a failover has yet to be made, and does not fit beside the kept data.
func (k *custodian) isCrowdedOut(v host.Volume) bool {
	if k.labelOf(v.ID()).Whole {
		return false
	}
	kept, top := k.keptAtFailover(v), k.copyDir(v.ID())
	if kept == "" {
		return false
	}
	need := v.Used + v.Used/10 // the status rounds by a tenth
	if k.storageOf(kept) == v1.StoragePlain {
		return k.checkSpaceFreeing(need-DiskUsage(top), top) != nil
	}
	// A copy that shares its blocks takes no room at first, but all of it once the primary has rewritten them.
	return !mayFit(max(need, DiskUsage(kept)), kept) || !mayFit(need-DiskUsage(top), top)
}

// mayFit is like CheckSpace, but does not grow a pool.
func mayFit(need int64, dir string) bool {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return true // the round reports that
	}
	return need+int64(disk.Blocks)*disk.Bsize/50 <= int64(disk.Bavail)*disk.Bsize+RoomToGrow(dir)
}

// shareKept begins the copy anew from the kept data, if the two can share their blocks.
func (k *custodian) shareKept(ctx context.Context, v host.Volume) error {
	kept := k.keptAtFailover(v)
	if kept == "" || k.storageOf(kept) == v1.StoragePlain {
		return nil
	}
	if damage, _ := k.readDamage(filepath.Base(kept)); damage.Sign != "" { // the copy would get the bad sectors
		return nil
	}
	if err := k.restartCopyBeside(v, kept); err != nil {
		return err
	}
	k.seedCopy(ctx, filepath.Join(kept, contentDir), k.replica(v.ID()).Dir)
	return nil
}

// restartCopyBeside makes a copy that is not whole begin anew, on the file system of another directory.
func (k *custodian) restartCopyBeside(v host.Volume, other string) error {
	name := incomingPrefix + v.ID()
	if err := errors.Join(k.removeAll(name), makeDir(k.beside(other, name)), Sync(other)); err != nil {
		return err
	}
	return k.startCopy(v)
}

// startCopy prepares the directory of a copy in the middle of a round, after the last one was removed.
func (k *custodian) startCopy(v host.Volume) error {
	return (&disk{custodian: k, v: v}).Prepare(custody.Place{Kind: custody.Copy, ID: v.ID()}, custody.Place{})
}

func isFull(err error) bool { return errors.Is(err, host.ErrNoSpace) || errors.Is(err, unix.ENOSPC) }
