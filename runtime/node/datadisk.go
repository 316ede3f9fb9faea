package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/internal/machine/datadisk"
	"warren.io/warren/runtime/membership"
)

// ErrDiskMissing means that a disk of the data directory is not mounted.
var ErrDiskMissing = datadisk.ErrMissing

// findData fails while opening the data directory would found a cluster by mistake, or is left to another program.
func (n *node) findData(ctx context.Context) error {
	if err := membership.CheckDisks(n.DataDir); err != nil {
		return err
	}
	if n.upgrades.MissedState() {
		return programChange{}
	}
	if n.Join != nil && membership.CheckNode(n.DataDir) != nil {
		return n.Join(ctx)
	}
	return nil
}

func markDisks(cfg Config) {
	if err := datadisk.Mark(cfg.DataDir); err != nil {
		cfg.Log.Info("a boot without the data disk may go unnoticed; list the disk in /etc/fstab", "cause", err.Error())
	}
}

// lostWithDisk returns an error if a data directory has no node because its disk is missing.
func lostWithDisk(data string) error {
	if membership.CheckNode(data) == nil {
		return nil
	}
	return membership.CheckDisks(data)
}

// giveUpDisks ends the wait for the missing disks of a node that does not run.
func giveUpDisks(data, run string) error {
	// A node that waits has locked only its run directory. It would found a cluster at once.
	if _, err := os.Stat(filepath.Join(run, membership.LockFile)); err == nil {
		lock, err := membership.LockDir(run, 0o755)
		if errors.Is(err, membership.ErrLocked) {
			return fmt.Errorf("warren is running with data directory %s; try: warren stop", data)
		}
		if err != nil {
			return err
		}
		defer func() { _ = lock.Close() }()
	}
	if err := datadisk.Unmark(data); err != nil {
		return err
	}
	if err := membership.CheckDisks(data); err != nil { // fstab still lists it, and is not ours to change
		fmt.Fprintf(os.Stderr, "warning: %v\n", err)
		return nil
	}
	fmt.Fprintf(os.Stderr, "this machine no longer waits for the disk of %s; the disk itself was not changed\n", data)
	return nil
}
