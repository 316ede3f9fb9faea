package upgrades

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/volumes"
)

var process = sync.OnceValue(func() *guard.Process {
	return guard.Attach(release.Build{Version: node.Version, Built: node.Built})
})

// handOverTimeout is how long a command waits for the disk that has the node's program.
const handOverTimeout = 20 * time.Second

// HandOver replaces this process with the program to which the node in a data directory has upgraded itself.
// It returns nil if there is none, or if that is not newer.
func HandOver(data string) error {
	confirmed, ok := process().Successor(guard.DirIn(data))
	if !ok {
		return nil
	}
	return process().Exec(guard.DirIn(data), confirmed, handOverTimeout)
}

// UpgradedTo returns the version that HandOver would run, or "".
func UpgradedTo(data string) string {
	if confirmed, ok := process().Successor(guard.DirIn(data)); ok {
		return confirmed.Version
	}
	return ""
}

// Launch implements node.Program. A process that does not run the node guards the one that does.
func (r *Runner) Launch(ctx context.Context) (isOwn bool, err error) {
	cfg := r.Node.Config
	r.Upgrader, err = process().Launch(ctx, guard.Config{
		DataDir: cfg.DataDir, RunDir: cfg.RunDir, KeysFile: cfg.ReleaseKeys, Log: cfg.Log.WithName("upgrade"),
		Claim:       func() (*os.File, io.Closer, error) { return claimForGuard(cfg) },
		DiskBroken:  func(ctx context.Context) bool { return diskhealth.Broken(diskhealth.Examine(ctx, cfg.DataDir)) },
		LeaseEnding: func() bool { return volumes.IsLeaseEnding(cfg.RunDir) },
	})
	return r.Upgrader != nil, err
}

// Watch implements node.Program.
func (r *Runner) Watch(stopped context.Context) (end func(error)) {
	return r.Upgrader.Watch(stopped, guard.Vitals{Probe: r.probe, Key: r.Node.API.Socket.UnlockKey})
}

// CheckData implements node.Program.
func (r *Runner) CheckData() error {
	if r.Upgrader.MissedState() {
		return programChange{}
	}
	return nil
}

// Replace implements node.Program.
func (r *Runner) Replace(unlockKey string, variables []string) error {
	return process().Replace(unlockKey, variables)
}

// Installed implements node.Program.
func (r *Runner) Installed() string { return process().Installed }

// Fallback implements node.Program.
func (r *Runner) Fallback() string { return r.Upgrader.Fallback() }

// claimForGuard makes sure that the new program will not fail merely because warren is running already.
func claimForGuard(cfg node.Config) (socket *os.File, _ io.Closer, err error) {
	for _, dir := range []string{cfg.RunDir, cfg.DataDir} {
		lock, err := membership.LockDir(dir, 0o755)
		if errors.Is(err, membership.ErrLocked) {
			return nil, nil, fmt.Errorf("run: %w", err)
		}
		if err == nil { // the node waits for a faulty disk by itself
			defer lock.Close()
		}
	}
	lock, err := membership.LockDir(filepath.Join(cfg.RunDir, "guard"), 0o700)
	if err != nil {
		return nil, nil, fmt.Errorf("run: %w", err)
	}
	logs.Keep(cfg.RunDir, cfg.Log, cfg.LogBuffer)
	listener, err := (&api.Handover{RunDir: cfg.RunDir}).Listen()
	if err == nil {
		defer listener.Close()
		socket, err = server.Detach(listener)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("run: %w", err), lock.Close())
	}
	return socket, lock, nil
}
