package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites"
	"warren.io/warren/runtime/addons/sites/enrollment"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/migrations"
)

// ErrDiskMissing means that a disk of the data directory is not mounted.
var ErrDiskMissing = datadisk.ErrMissing

// Join makes this machine a node of a cluster.
func Join(ctx context.Context, cfg Config, manager, text string) error {
	if os.Getenv(guard.RestartedVariable) != "" {
		return nil // this process has taken the place of the one that joined
	}
	return join(ctx, cfg, manager, text)
}

// joinApproved joins a box under the name in its approval.
func (cfg Config) joinApproved(ctx context.Context, name, manager, token string) error {
	cfg.NodeName, cfg.Listen = name, cmp.Or(cfg.Listen, enrollment.DefaultListen)
	return join(ctx, cfg, manager, token)
}

func join(ctx context.Context, cfg Config, manager, text string) error {
	if os.Geteuid() != 0 {
		return errors.New("must be root to run containers\ntry: sudo warren join ...")
	}
	if _, _, err := net.SplitHostPort(manager); err != nil {
		return part.UsageError{Err: fmt.Errorf("%q is not HOST:PORT", manager)}
	}
	token, err := pki.ParseToken(text)
	if err != nil {
		return fmt.Errorf("%w\ntry: warrenctl token create --role worker, on a manager", err)
	}
	address, _ := netif.DetectNodeAddress(cfg.Listen, cfg.Advertise, []string{manager}) // the manager says if it needs one
	j := membership.Joiner{DataDir: cfg.DataDir, Name: cfg.NodeName, Listen: cfg.Listen, Advertise: cfg.AdvertiseFlag, Address: address, Log: cfg.Log}
	if err := membership.CheckDisks(cfg.DataDir); err != nil {
		return err
	}
	if err := j.Join(ctx, manager, token); err != nil {
		return err
	}
	machine.MarkDisks(cfg.DataDir, cfg.Log)
	return nil
}

// waitInterval is the time between two queries of a node that is starting. Its socket may not exist yet, and readiness cannot be watched.
const waitInterval = 100 * time.Millisecond

// Wait waits until the node on this machine has started, which is less than being ready: it need not have heard of a manager, have a quorum or
// be unlocked. If pid is positive, it is the process of the node, and Wait gives up when that ends.
func Wait(ctx context.Context, run string, pid int) error {
	var reason error
	for {
		err := api.CheckStarted(ctx, run)
		switch {
		case err == nil:
			return nil
		case pid > 0 && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH):
			return errors.New("wait: warren has exited")
		case reason == nil || ctx.Err() == nil:
			reason = err
		}
		if !delay.Sleep(ctx, waitInterval) {
			return fmt.Errorf("wait: the node has not started yet: %w", reason)
		}
	}
}

// Stop stops the node on this machine, with its tasks if tasks is set, and waits for it. socket is that of a containerd that is not its own.
func Stop(ctx context.Context, data, run, socket string, tasks bool) error {
	return machine.Stop(ctx, data, run, socket, tasks)
}

// StopAll stops the node and its tasks, and removes what they have in the kernel, as a reboot would. The data directory stays.
func StopAll(ctx context.Context, data, run, socket string) error {
	return machine.StopAll(ctx, data, run, socket)
}

// Reset removes a node. If it is interrupted, it can run again.
func Reset(ctx context.Context, data, run, socket string) error {
	if membership.CheckNode(data) != nil && enrollment.Exists(data) {
		return enrollment.Reset(data, run)
	}
	return machine.Reset(ctx, data, run, socket)
}

// RunRelay runs a relay instead of a node, until ctx ends.
func RunRelay(ctx context.Context, cfg RelayConfig) error { return sites.RunRelay(ctx, cfg, Version) }

// LogWriter returns a writer for the log that drops lines while w hangs.
func LogWriter(w io.Writer) io.Writer { return logs.Writer(w) }

// ParseVolumePool returns Config.VolumePool for a size, "off" or "".
func ParseVolumePool(text string) (meta.Bytes, error) { return pool.ParseSize(text) }

// PrepareVolumePool applies cfg.VolumePool to a node that does not run.
func PrepareVolumePool(ctx context.Context, cfg Config) error {
	if cfg.VolumePool == 0 {
		return nil
	}
	lock, err := membership.LockDir(cfg.DataDir, 0o700)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := migrations.CheckDirectory(cfg.DataDir); err != nil {
		return err
	}
	return pool.At(cfg.DataDir).Prepare(ctx, cfg.VolumePool, cfg.Log)
}

// ChangedFileDirs returns the places in a data directory that have what tasks wrote to Secrets and Configs.
func ChangedFileDirs(data string) []string { return containers.ChangedFileDirs(data) }

// UnmountedVolumePool returns the image of a pool whose volumes cannot be listed now, or "".
func UnmountedVolumePool(data string) string {
	if p := pool.At(data); p.Exists() && !p.Readable() {
		return p.Image()
	}
	return pool.At(data).UnreadableAutomatic()
}
