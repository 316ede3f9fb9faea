package node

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
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/volumes"
)

// Built is the time of the newest change in this program. It orders the builds of one release.
var Built time.Time

// ErrProgramTooOld means that a node has lost the program to which it was upgraded, and this one cannot replace it.
var ErrProgramTooOld = guard.ErrTooOld

var process = sync.OnceValue(func() *guard.Process {
	return guard.Attach(release.Build{Version: Version, Built: Built})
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

// UpgradedDataDir returns the data directory of the node with a run directory, if it has upgraded itself and has run
// since the machine booted, and else "". It does not touch the data disk, which may hang.
func UpgradedDataDir(run string) string { return guard.UpgradedDataDir(run) }

// launch returns the Upgrader if this process has to run the node, and nil if it has guarded one that has stopped.
func launch(ctx context.Context, cfg Config) (*guard.Upgrader, error) {
	return process().Launch(ctx, guard.Config{
		DataDir: cfg.DataDir, RunDir: cfg.RunDir, KeysFile: cfg.ReleaseKeys, Log: cfg.Log.WithName("upgrade"),
		Claim:       func() (*os.File, io.Closer, error) { return claimForGuard(cfg) },
		DiskBroken:  func(ctx context.Context) bool { return diskhealth.Broken(diskhealth.Examine(ctx, cfg.DataDir)) },
		LeaseEnding: func() bool { return volumes.IsLeaseEnding(cfg.RunDir) },
	})
}

// claimForGuard makes sure that the new program will not fail merely because warren is running already.
func claimForGuard(cfg Config) (socket *os.File, _ io.Closer, err error) {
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

// Installed returns the path of the installed program, which outlasts those of upgrades.
func Installed() string { return process().Installed }
