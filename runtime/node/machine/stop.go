package machine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/host/network/wireguard"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store"
)

// Stop stops the node on this machine, with its tasks if tasks is set, and waits for it. socket is that of a containerd that is not its own.
func Stop(ctx context.Context, data, run, socket string, tasks bool) error {
	s, err := client.Dial("unix://"+filepath.Join(run, server.SocketName), client.Options{})
	if err != nil {
		return err
	}
	defer s.Close()
	err = s.Stop(ctx, tasks)
	tasksLeft := false
	if tasks && errors.Is(err, store.ErrUnavailable) {
		tasksLeft = s.Stop(ctx, false) == nil || membership.CheckNode(data) == nil
		if !tasksLeft && hasTasks(run) {
			tasksLeft = hiddenByDisk(ctx, data) != nil
		}
	}
	if err != nil && !tasksLeft {
		return fmt.Errorf("stop: %w", err)
	}
	if err := awaitUnlock(ctx, filepath.Join(run, membership.LockFile)); err != nil || !tasksLeft {
		return err
	}
	err = stopTasks(ctx, data, run, socket, func(h *containers.Host, _ *network.Network) error {
		return errors.Join(h.StopInOrder(ctx), h.Close())
	})
	return stopWithoutDisk(ctx, data, run, err)
}

// StopAll stops the node and its tasks, and removes what they have in the kernel, as a reboot would. The data directory stays.
func StopAll(ctx context.Context, data, run, socket string) error {
	if cause := hiddenByDisk(ctx, data); cause != nil {
		if err := Stop(ctx, data, run, socket, true); err != nil || !hasTasks(run) {
			return err
		}
		return fmt.Errorf("clean up after the tasks: %w", cause)
	}
	if err := checkNode(data, run); err != nil {
		return fmt.Errorf("stop: %w", err)
	}
	if err := Stop(ctx, data, run, socket, true); err != nil {
		return err
	}
	instance := containers.InstanceOf(data)
	// The unit goes first: stopping it runs warren stop --tasks, which needs the lock and opens the host again.
	return errors.Join(systemd.TasksUnit(instance, logr.Discard()).Remove(ctx),
		stopTasks(ctx, data, run, socket, func(h *containers.Host, net *network.Network) error {
			return errors.Join(h.Release(ctx), wireguard.Remove(ctx, run, instance), net.Teardown(ctx),
				pool.At(data).Unmount())
		}))
}

// stopTasks stops the tasks of a node that does not run, or that could not open its store and so not stop them. They may be the cause: what they
// have written may fill the disk.
func stopTasks(ctx context.Context, data, run, socket string, stop func(*containers.Host, *network.Network) error) error {
	if missing := lostWithDisk(data); missing != nil {
		if hasTasks(run) {
			return brokenDiskError{v1.DiskFault{Reason: v1.DiskIOError, Message: missing.Error()}}
		}
		return nil
	}
	if err := requireDisk(ctx, data); err != nil {
		return fmt.Errorf("clean up after the tasks: %w", err)
	}
	lock, err := membership.LockDir(data, 0o700)
	if err != nil {
		return fmt.Errorf("stop tasks: %w", err)
	}
	defer lock.Close()
	if _, err := os.Stat(filepath.Join(data, "containerd")); err != nil && socket == "" {
		return fmt.Errorf("stop tasks: warren has stopped, its tasks keep running in an external containerd; try: --containerd SOCKET")
	}
	return errors.Join(withTasks(ctx, data, run, socket, stop), daemon.StopAll(ctx, run))
}

// hasTasks reports whether a run directory has files of tasks.
func hasTasks(run string) bool {
	left, _ := os.ReadDir(filepath.Join(run, "tasks"))
	return len(left) > 0
}

// hiddenByDisk returns an error if a data directory shows no node because its disk is missing or broken. A mistyped
// directory has neither cause.
func hiddenByDisk(ctx context.Context, data string) error {
	if membership.CheckNode(data) == nil {
		return nil
	}
	if missing := membership.CheckDisks(data); missing != nil {
		return missing
	}
	return requireDisk(ctx, data)
}

// awaitUnlock waits until a process releases a lock, which it does last of all, however it ends.
func awaitUnlock(ctx context.Context, path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("stop: %w", err)
	}
	defer f.Close()
	free := make(chan error, 1)
	go func() { free <- syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }()
	select {
	case err := <-free:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Reset removes a node. The containers and networks go first, then the directories that lead to them: if it is interrupted, it can run again.
func Reset(ctx context.Context, data, run, socket string) error {
	if membership.CheckDisks(data) != nil {
		if err := giveUpDisks(data, run); err != nil {
			return fmt.Errorf("reset: %w", err)
		}
		if membership.CheckNode(data) != nil {
			return nil
		}
	}
	if err := checkNode(data, run); err != nil {
		return fmt.Errorf("reset: %w; nothing was removed", err)
	}
	if err := requireDisk(ctx, data); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	lock, err := membership.LockDir(data, 0o700)
	if errors.Is(err, membership.ErrLocked) {
		return fmt.Errorf("reset: warren is running with data directory %s; try: warren stop", data)
	}
	if err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	defer lock.Close()
	if err := errors.Join(removeTasks(ctx, data, run, socket), daemon.StopAll(ctx, run)); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	if err := errors.Join(datadisk.Unmark(data), pool.At(data).Unmount()); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	// People mount disks in the data directory only. A mount in the run directory is a leftover of a task.
	if err := errors.Join(removeContents(run, runMark, os.RemoveAll), removeContents(data, membership.IdentityFile, volumes.RemoveAll), systemd.TasksUnit(containers.InstanceOf(data), logr.Discard()).Remove(ctx)); err != nil {
		return fmt.Errorf("reset: %w", err)
	}
	fmt.Fprintf(os.Stderr, "removed the node in %s\n", data)
	return nil
}

func removeTasks(ctx context.Context, data, run, socket string) error {
	return withTasks(ctx, data, run, socket, func(h *containers.Host, net *network.Network) error {
		return errors.Join(h.Reset(ctx), wireguard.Remove(ctx, run, containers.InstanceOf(data)), net.Teardown(ctx))
	})
}

// withTasks calls work with the tasks of a node that does not run. work closes the host.
func withTasks(ctx context.Context, data, run, socket string, work func(*containers.Host, *network.Network) error) error {
	log := logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	id, err := membership.ReadIdentity(data)
	if err != nil {
		log.Error(err, "cannot read the identity of this node, continuing without it")
	}
	if err := floating.Remove(containers.InstanceOf(data)); err != nil {
		log.Error(err, "cannot remove floating addresses; they stay until they expire")
	}
	net, err := network.Open(network.Config{RunDir: run, Instance: containers.InstanceOf(data), Log: log})
	if err != nil {
		return err
	}
	defer net.Close()
	h, err := containers.Open(ctx, containers.Config{DataDir: data, RunDir: run, Socket: socket, NodeName: id.Name, Cluster: id.Cluster,
		Network: net, OnChange: func() {}, Log: log})
	if err != nil {
		return err
	}
	return work(h, net)
}

// runMark is in every run directory that warren has used since the last reboot.
const runMark = server.SocketName + ".lock"

// checkNode returns an error unless these are the directories of a node: a typing error in a flag must not delete other files.
func checkNode(data, run string) error {
	if err := membership.CheckNode(data); err != nil {
		return fmt.Errorf("there is no node in %s (%w)", data, err)
	}
	entries, err := os.ReadDir(run)
	if errors.Is(err, os.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil // as after a reboot
	}
	if err == nil {
		_, err = os.Stat(filepath.Join(run, runMark))
	}
	if err != nil {
		return fmt.Errorf("%s is not the run directory of a node (%w)", run, err)
	}
	return nil
}

// removeContents empties a directory and then removes it, unless it is a mount point. The file that identifies it goes last: if this is interrupted,
// it can run again.
func removeContents(dir, mark string, remove func(string) error) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Name() != mark {
			err = errors.Join(err, remove(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, mark)); err != nil {
		return err
	}
	_ = os.Remove(dir) // fails for a mount point
	return nil
}

// LeftTasks are the tasks that an earlier process has left, before this one has opened the host.
type LeftTasks struct {
	DataDir, RunDir string
	Containerd      string
	Log             logr.Logger
}

// StopDuplicates stops the tasks since another machine is this node and runs them. It reports whether there were any.
func (t LeftTasks) StopDuplicates(ctx context.Context) (bool, error) {
	if !hasTasks(t.RunDir) {
		return false, nil
	}
	lock, err := membership.LockDir(t.DataDir, 0o700)
	if err != nil {
		return true, err
	}
	defer lock.Close()
	t.Log.Info("another machine claims to be this manager and runs its tasks; stopping them here")
	return true, t.stop(ctx)
}

// StopSuperseded is like StopDuplicates, for a node that has locked its data directory.
func (t LeftTasks) StopSuperseded(ctx context.Context) (bool, error) {
	if !hasTasks(t.RunDir) {
		return false, nil
	}
	t.Log.Info("the standbys of this node's volumes may have taken over; stopping its tasks")
	return true, t.stop(ctx)
}

// StopReplaced stops the tasks of a machine that another has replaced, with its addresses, its proxies and its mesh.
// The node has locked its data directory.
func (t LeftTasks) StopReplaced(ctx context.Context) error {
	if !hasTasks(t.RunDir) && !osfile.Exists(filepath.Join(t.RunDir, "containerd")) { // as after a reboot
		return nil
	}
	err := withTasks(ctx, t.DataDir, t.RunDir, t.Containerd, func(h *containers.Host, net *network.Network) error {
		return errors.Join(h.Release(ctx), wireguard.Remove(ctx, t.RunDir, containers.InstanceOf(t.DataDir)), net.Teardown(ctx))
	})
	if err != nil {
		return err
	}
	return daemon.StopAll(ctx, t.RunDir)
}

func (t LeftTasks) stop(ctx context.Context) error {
	return withTasks(ctx, t.DataDir, t.RunDir, t.Containerd, func(h *containers.Host, _ *network.Network) error {
		return errors.Join(h.StopAll(ctx), h.Close())
	})
}
