//go:build e2e

package harness

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/testbed"
)

// Node is a host with its warren, which comes and goes.
type Node struct {
	*testbed.Host
	Waiter
	Cluster *Cluster
	BinDir  string    // of the node's own warren and warrenctl; empty: those under test
	Flags   []string  // for StartCluster, Join, JoinAs and StartAgain
	Env     []string  // for all programs on the node, beside this process's
	LogFile string    // of warren
	Cmd     *exec.Cmd // warren, as it was last started

	warren *Process
}

// APIAddress returns the HOST:PORT at which a manager listens.
func (n *Node) APIAddress() string { return n.Address.Addr().String() + ":7070" }

// Start runs a long-running command of warren, such as run or relay, in the background.
func (n *Node) Start(args ...string) {
	n.T.Helper()
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	Must(n.T, err)
	defer log.Close()
	cmd := n.command(context.Background(), n.Binary("warren"), args...)
	cmd.Stdout, cmd.Stderr = log, log
	n.StartCommand(cmd)
}

// StartCommand is Start for a command that the test has prepared.
func (n *Node) StartCommand(cmd *exec.Cmd) {
	n.T.Helper()
	n.Cmd, n.warren = cmd, start(n.Waiter, cmd) // the testbed ends it, after it has thawed the disk
}

// StartAlone starts a node n1 that others cannot join.
func (n *Node) StartAlone(flags ...string) {
	n.T.Helper()
	n.Start(append([]string{"run", "--data-dir", n.DataDir, "--run-dir", n.RunDir, "--node-name", "n1"}, flags...)...)
}

// StartManager starts the first node of a cluster.
func (n *Node) StartManager(flags ...string) {
	n.T.Helper()
	n.Start(append([]string{"run", "--node-name", n.Name, "--listen", n.APIAddress()}, flags...)...)
}

// StartCluster starts the node as the manager of some workers, and waits until all are ready.
func (n *Node) StartCluster(workers ...*Node) {
	n.T.Helper()
	n.StartManager(n.Flags...)
	n.AwaitNodes(v1.NodeReady, n.Name)
	for _, w := range workers {
		w.Join(n)
	}
	n.AwaitNodes(v1.NodeReady, names(workers)...)
}

// Join starts the node as a worker of a manager.
func (n *Node) Join(m *Node, flags ...string) {
	n.T.Helper()
	n.JoinAs("worker", m, flags...)
}

// JoinAs starts the node in a role. All but a worker listen at all their addresses, unless a flag names one.
func (n *Node) JoinAs(role string, m *Node, flags ...string) {
	n.T.Helper()
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", role))
	args := slices.Concat([]string{"join", m.APIAddress(), "--token", token, "--node-name", n.Name}, flags, n.Flags)
	if role != "worker" && !slices.Contains(args, "--listen") {
		args = append(args, "--listen", "0.0.0.0:7070")
	}
	n.Start(args...)
}

// StartAgain starts a node that has run before.
func (n *Node) StartAgain() {
	n.T.Helper()
	n.Start(append([]string{"run"}, n.Flags...)...)
}

// AwaitReady waits until the node passes its own checks and is in the store.
func (n *Node) AwaitReady() {
	n.T.Helper()
	n.Await(n.Name+" is ready", func() bool {
		return n.Get("/readyz").Code == http.StatusOK && len(Items[v1.Node](n, "nodes")) > 0
	})
}

// ImportImage brings the demo image to the node, through a manager.
func (n *Node) ImportImage(m *Node) {
	n.T.Helper()
	m.AwaitCtl("image", "import", artifacts.HelloTar, "--node", n.Name)
}

// Terminate ends warren as systemd does, which must succeed. Tasks go on.
func (n *Node) Terminate() {
	n.T.Helper()
	Must(n.T, n.Cmd.Process.Signal(syscall.SIGTERM))
	if err := n.AwaitExit(); err != nil {
		n.T.Errorf("warren on %s has ended with %v", n.Name, err)
	}
}

// KillWarren kills warren alone, and waits for its end.
func (n *Node) KillWarren() {
	n.T.Helper()
	if err := n.Cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
		Must(n.T, err)
	}
	n.warren.Wait()
}

// CutPower ends all that runs on the host, and leaves it as after a boot. Warren is not started.
func (n *Node) CutPower() {
	n.T.Helper()
	Must(n.T, n.Reboot())
	if n.warren != nil {
		n.warren.Wait()
	}
}

// HasExited reports whether warren has ended since it was last started.
func (n *Node) HasExited() bool { return n.warren.HasEnded() }

// AwaitExit waits for the end of warren, and returns its failure, if any.
func (n *Node) AwaitExit() error {
	n.T.Helper()
	return n.warren.Wait().Err
}

func names(nodes []*Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return all
}
