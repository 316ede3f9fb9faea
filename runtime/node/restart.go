package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/machine/nodeops"
)

const (
	// answerDelay lets the answer to a restart leave first. A client that misses it asks again.
	answerDelay = 200 * time.Millisecond
	// stuckTimeout is how long the parts have to stop. One that hangs may be the very reason for the restart.
	stuckTimeout = time.Minute
)

// requestedRestart is a restart that is announced to the leader like a planned stop.
type requestedRestart struct{}

func (requestedRestart) Error() string   { return "an administrator has asked for it" }
func (requestedRestart) Unwrap() []error { return []error{membership.ErrRestart, context.Canceled} }

func (n *Node) restartOnRequest(context.Context) error {
	time.AfterFunc(answerDelay, func() { n.Restart(requestedRestart{}) })
	time.AfterFunc(stuckTimeout, func() {
		if errors.Is(context.Cause(n.ctx), membership.ErrRestart) {
			n.Parts.LogFailure("node", n.reexec(errors.New("its parts have not stopped in time")))
		}
	})
	return nil
}

// configTimeout allows for a start of the program on a small, busy machine.
const configTimeout = 20 * time.Second

// checkNext returns the --unlock-key-file of the next process, and why that would not start as this node.
func (n *Node) checkNext(ctx context.Context) (unlockKeyFile string, _ error) {
	next, err := nodeops.Within(ctx, configTimeout, func(ctx context.Context) (Config, error) {
		next, err := n.Operations.ReadConfig()
		if err != nil {
			return next, err
		}
		id := n.Self.Identity()
		current := n.Config
		current.NodeName = id.Name
		current.ListenFlag = id.Listen
		return next, errors.Join(checkSuccessor(ctx, current, next), checkProgram(ctx, n.Program.Installed()))
	})
	if err != nil {
		err = fmt.Errorf("warren would not start again: %w", err)
	}
	return next.UnlockKeyFile, err
}

// checkSuccessor finds the valid settings that fail only once the node starts.
func checkSuccessor(ctx context.Context, current, next Config) error {
	if next.DataDir != current.DataDir || next.RunDir != current.RunDir {
		return errors.New("--data-dir or --run-dir has changed, so it would not find this node and its tasks")
	}
	if next.NodeName != "" && next.NodeName != current.NodeName {
		return fmt.Errorf("--node-name %s: this node has been named %s since its first start", next.NodeName, current.NodeName)
	}
	if err := checkListen(ctx, next.Listen, current.Listen, current.ListenFlag); err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if err := api.CheckMetricsAddress(next.MetricsListen); next.MetricsListen != "" && err != nil {
		return err
	}
	if err := checkListen(ctx, next.MetricsListen, current.MetricsListen); err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	if _, err := os.Stat(next.Containerd); next.Containerd != "" && err != nil {
		return fmt.Errorf("--containerd: %w", err)
	}
	if next.UnlockKeyFile == "" {
		return nil
	}
	text, err := textfile.Read(next.UnlockKeyFile)
	if err == nil {
		_, err = encryption.ParseUnlockKey(string(text))
	}
	if err != nil {
		return fmt.Errorf("--unlock-key-file %s: %w", next.UnlockKeyFile, err)
	}
	return nil
}

// checkListen binds an address for a moment. This process may have its port, at one of its own addresses.
func checkListen(ctx context.Context, address string, own ...string) error {
	_, port, _ := net.SplitHostPort(address)
	hasPort := false
	for _, a := range own {
		if address == "" || address == a {
			return nil
		}
		_, ownPort, _ := net.SplitHostPort(a)
		hasPort = hasPort || port == ownPort
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	switch {
	case err == nil:
		return l.Close()
	case hasPort && errors.Is(err, syscall.EADDRINUSE):
		return nil
	}
	return err
}

// checkProgram runs the installed program, with which each start begins. It may have been replaced or removed.
func checkProgram(ctx context.Context, self string) error {
	if err := exec.CommandContext(ctx, self, "--version").Run(); err != nil {
		return fmt.Errorf("%s --version: %w", self, err)
	}
	return nil
}
