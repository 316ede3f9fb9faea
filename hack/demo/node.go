package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"warren.io/warren/runtime/host/network/netif"
)

const namespaceSuffix = ".net"

// node is a warren of the demo.
type node struct {
	name      string
	address   string // on the switch
	data, run string
	namespace string // is mounted if the node has a network of its own
	cable     cable
	process   atomic.Pointer[os.Process]
}

// node returns the node with an index, whether it exists or not.
func (d *directories) node(i int) *node {
	name := fmt.Sprintf("node%d", i+1)
	return &node{name: name, address: fmt.Sprintf("%s%d", switchNetwork, 11+i), data: filepath.Join(d.Data, name),
		run: filepath.Join(d.Run, name), namespace: filepath.Join(d.Run, name+namespaceSuffix)}
}

// inside runs f in the node's network.
func (n *node) inside(f func() error) error {
	if netif.IsNamespace(n.namespace) {
		return netif.InNamespace(n.namespace, f)
	}
	return f()
}

func (n *node) dial(address string) (c net.Conn, err error) {
	err = n.inside(func() error { c, err = net.DialTimeout("tcp", address, 10*time.Second); return err })
	return c, err
}

func (n *node) socket() string { return filepath.Join(n.run, "warren.sock") }

func (n *node) warren(ctx context.Context, args ...string) *exec.Cmd {
	cmd := command(ctx, "bin/warren", slices.Concat(args, []string{"--data-dir", n.data, "--run-dir", n.run})...)
	if netif.IsNamespace(n.namespace) {
		cmd.Env = append(cmd.Env, proxyVariables...)
	}
	return cmd
}

// start runs the node until the demo ends. If it is killed, it starts again.
func (n *node) start(ctx context.Context, d *demo, flags []string) error {
	log, err := prefixed(d.log, n.name+": ")
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	d.atEnd(func() error { <-ended; return nil })
	go func() {
		defer close(ended)
		defer log.Close()
		for {
			cmd := n.warren(ctx, append([]string{"run"}, flags...)...)
			cmd.Stdout, cmd.Stderr = log, log
			cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 10*time.Second
			err := n.inside(cmd.Start)
			if err == nil {
				n.process.Store(cmd.Process)
				err = cmd.Wait()
			}
			switch {
			case ctx.Err() != nil:
				return
			case err == nil:
				say("%s has stopped; Ctrl-C cleans up", n.name)
				return
			case cmd.ProcessState == nil || cmd.ProcessState.Exited():
				d.fail(fmt.Errorf("%s has ended: %w", n.name, err))
				return
			}
			say("%s was killed; it restarts and adopts its tasks", n.name)
		}
	}()
	return nil
}

// reset removes the node with its tasks, if it exists. It may still run if an earlier demo was killed.
func (n *node) reset(log io.Writer) error {
	if _, err := os.Stat(filepath.Join(n.data, "node.json")); !filepath.IsAbs(n.data) || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	var out bytes.Buffer
	cmd := n.warren(context.Background(), "reset", "--yes", "--yes-lose-volumes")
	if _, err := os.Stat(n.run); errors.Is(err, os.ErrNotExist) {
		// A reboot has removed the node's network. The machine's bridge and packet rules may be another node's.
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET
	}
	_ = n.inside(n.warren(context.Background(), "stop").Run)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := n.inside(cmd.Run); err != nil {
		_, _ = out.WriteTo(log)
		return fmt.Errorf("%s: %w", cmd, err)
	}
	return nil
}
