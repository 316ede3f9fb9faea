package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/server"
)

// waitInterval is the time between two queries of a node that is starting. Its socket may not exist yet, and readiness cannot be watched.
const waitInterval = 100 * time.Millisecond

// Wait waits until the node on this machine has started, which is less than being ready: it need not have heard of a manager, have a quorum or
// be unlocked. If pid is positive, it is the process of the node, and Wait gives up when that ends.
func Wait(ctx context.Context, run string, pid int) error {
	var reason error
	for {
		err := checkStarted(ctx, run)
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

// checkStarted returns what keeps a node from running containers, which it starts last.
func checkStarted(ctx context.Context, run string) error {
	s, err := client.Dial("unix://"+filepath.Join(run, server.SocketName), client.Options{}) // a connection that has failed would back off
	if err != nil {
		return err
	}
	defer s.Close()
	info, err := s.Info(ctx)
	if err != nil || slices.ContainsFunc(info.Ready, func(c server.Check) bool { return c.Name == "containers" && c.OK }) {
		return err
	}
	var failing []string
	for _, c := range info.Ready {
		if !c.OK {
			failing = append(failing, c.Name+": "+c.Message)
		}
	}
	return errors.New(strings.Join(failing, "; "))
}
