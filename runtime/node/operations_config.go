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

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/internal/machine/nodeops"
	"warren.io/warren/runtime/textfile"
)

// configTimeout allows for a start of the program on a small, busy machine.
const configTimeout = 20 * time.Second

// nextConfig returns the settings of the next process, or why that would not start as this node.
func (r restarter) nextConfig(ctx context.Context) (Config, error) {
	next, err := nodeops.Within(ctx, configTimeout, func(ctx context.Context) (Config, error) {
		next, err := r.started.Operations.ReadConfig()
		if err != nil {
			return next, err
		}
		id := r.node.id.Identity()
		current := r.started
		current.NodeName = id.Name
		current.ListenFlag = id.Listen
		return next, errors.Join(checkSuccessor(ctx, current, next), checkProgram(ctx))
	})
	if err != nil {
		return next, fmt.Errorf("warren would not start again: %w", err)
	}
	return next, nil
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
	if err := checkMetricsAddress(next.MetricsListen); next.MetricsListen != "" && err != nil {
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
func checkProgram(ctx context.Context) error {
	self := process().Installed
	if err := exec.CommandContext(ctx, self, "--version").Run(); err != nil {
		return fmt.Errorf("%s --version: %w", self, err)
	}
	return nil
}
