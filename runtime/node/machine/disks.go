package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/host/network/floating"
)

// MarkDisks records which disks the data directory has, so that a boot without one is noticed.
func MarkDisks(data string, log logr.Logger) {
	if err := datadisk.Mark(data); err != nil {
		log.Info("a boot without the data disk may go unnoticed; list the disk in /etc/fstab", "cause", err.Error())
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

// brokenDiskError is why a command cannot use the data directory.
type brokenDiskError struct{ fault v1.DiskFault }

func (e brokenDiskError) Error() string {
	return e.fault.Message + "\ntry: " + diskhealth.Remedy(e.fault)
}

// requireDisk fails if a command would fail or hang in the data directory.
func requireDisk(ctx context.Context, data string) error {
	if fault := diskhealth.Examine(ctx, data); diskhealth.Broken(fault) {
		return brokenDiskError{fault}
	}
	return ctx.Err()
}

// stopWithoutDisk stops the tasks of a node that does not run, if cause says that its disk is broken. Otherwise it
// returns cause.
func stopWithoutDisk(ctx context.Context, data, run string, cause error) error {
	broken, ok := errors.AsType[brokenDiskError](cause)
	if !ok {
		return cause
	}
	err := errors.Join(
		floating.Remove(containers.InstanceOf(data)),
		containers.StopProcesses(ctx, containers.Config{DataDir: data, RunDir: run, Log: logr.Discard()}),
		daemon.StopAll(ctx, run))
	if err != nil {
		return errors.Join(err, cause)
	}
	fmt.Fprintf(os.Stderr, "the tasks have stopped, but their files stay: %s\n", broken.fault.Message)
	return nil
}
