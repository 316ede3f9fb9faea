package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// SocketPath returns the path at which a daemon may listen for warren. Only warren's user can reach it.
func SocketPath(runDir, name string) string { return lockPath(runDir, name) + ".sock" }

// Rename gives a running daemon and its socket another name, so that it can finish its work beside its successor and is still found by StopAll. A
// daemon that has that name already is stopped.
func Rename(ctx context.Context, runDir, name, to string) error {
	if err := Stop(ctx, runDir, to); err != nil {
		return err
	}
	err := os.Rename(SocketPath(runDir, name), SocketPath(runDir, to))
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = os.Rename(lockPath(runDir, name), lockPath(runDir, to))
	}
	if err != nil {
		return fmt.Errorf("rename warren %s: %w", name, err)
	}
	return nil
}
