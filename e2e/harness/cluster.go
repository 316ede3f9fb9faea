//go:build e2e

package harness

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/testbed"
)

// Cluster is a network with nodes.
type Cluster struct {
	Waiter
	Network *testbed.Network
	Nodes   []*Node // in the order in which they were added
	BinDir  string  // the BinDir of nodes that are added from now on

	built string // has the warren and warrenctl under test
}

// New returns a cluster without nodes.
func New(t *testing.T) *Cluster {
	t.Helper()
	c := &Cluster{built: install(t), Network: testbed.New(t)}
	c.Waiter = Waiter{T: t, State: c.state}
	return c
}

// Add makes a host for a node. Its warren is not started.
func (c *Cluster) Add(name string) *Node {
	c.T.Helper()
	n := c.AddOutsider(name)
	c.Nodes = append(c.Nodes, n)
	return n
}

// AddOutsider makes a host that is not among the Nodes, such as that of a customer or a registry.
func (c *Cluster) AddOutsider(name string) *Node {
	c.T.Helper()
	h, err := c.Network.AddHost(name)
	Must(c.T, err)
	return c.newNode(h)
}

// Adopt is Add for a host that exists, such as one behind a router.
func (c *Cluster) Adopt(h *testbed.Host) *Node {
	n := c.newNode(h)
	c.Nodes = append(c.Nodes, n)
	return n
}

func (c *Cluster) newNode(h *testbed.Host) *Node {
	log := filepath.Join(c.T.TempDir(), h.Name+".log")
	n := &Node{Host: h, Waiter: c.Waiter, Cluster: c, BinDir: c.BinDir, LogFile: log}
	c.T.Cleanup(n.checkLog)
	return n
}

// Start adds a manager and workers, and waits until all are ready and have the demo image.
func (c *Cluster) Start(manager string, workers ...string) []*Node {
	c.T.Helper()
	all := []*Node{c.Add(manager)}
	for _, name := range workers {
		all = append(all, c.Add(name))
	}
	all[0].StartCluster(all[1:]...)
	for _, n := range all {
		n.ImportImage(all[0])
	}
	return all
}

// Named returns the one of the Nodes that has a name.
func (c *Cluster) Named(name string) *Node {
	c.T.Helper()
	n := c.find(name)
	if n == nil {
		c.T.Fatalf("there is no node %q", name)
	}
	return n
}

func (c *Cluster) find(name string) *Node {
	for _, n := range c.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// state describes the health of each node that answers, and the objects as the first of them has them.
func (c *Cluster) state() string {
	var health strings.Builder
	objects := ""
	for _, n := range c.Nodes {
		ready := n.Get("/readyz")
		if ready.Err != nil {
			continue
		}
		fmt.Fprintf(&health, "/readyz of %s:\n%s", n.Name, ready.Body)
		if objects == "" {
			objects = n.Try("get", "all", "-o", "wide").Text() + n.Try("get", "events", "-o", "wide").Text()
		}
	}
	return health.String() + objects
}
