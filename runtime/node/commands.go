package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/migrations"
)

// Join makes this machine a node of a cluster.
func Join(ctx context.Context, cfg Config, manager, text string) error {
	if os.Getenv(api.RestartedVariable) != "" {
		return nil // this process has taken the place of the one that joined
	}
	return JoinNow(ctx, cfg, manager, text)
}

// JoinNow is like Join, also in a process that has replaced another.
func JoinNow(ctx context.Context, cfg Config, manager, text string) error {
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

// UnmountedVolumePool returns the image of a pool whose volumes cannot be listed now, or "".
func UnmountedVolumePool(data string) string {
	if p := pool.At(data); p.Exists() && !p.Readable() {
		return p.Image()
	}
	return pool.At(data).UnreadableAutomatic()
}
