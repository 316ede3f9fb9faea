//go:build e2e

// Package harness runs warren on hosts of the testbed, and warrenctl beside it, for the end-to-end tests.
//
//	c := harness.New(t)
//	m, w := c.Add("m"), c.Add("w") // two hosts; the nodes get the same names
//	m.StartManager()
//	m.AwaitNodes(v1.NodeReady, "m")
//	w.Join(m)
//	m.Ctl("get", "nodes")
//
// When the test ends the processes are killed, and the test fails if a node has crashed.
package harness

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// Timeout is how long anything that must happen may take, on a busy machine.
const Timeout = 90 * time.Second

// Cluster is a network with nodes.
type Cluster struct {
	T       *testing.T
	Network *testbed.Network
	Nodes   []*Node
}

// New returns a cluster without nodes.
func New(t *testing.T) *Cluster {
	t.Helper()
	return &Cluster{T: t, Network: testbed.New(t)}
}

// Add makes a host. Its warren is not started.
func (c *Cluster) Add(name string) *Node {
	c.T.Helper()
	h, err := c.Network.AddHost(name)
	if err != nil {
		c.T.Fatal(err)
	}
	return c.Adopt(h)
}

// Adopt makes a node of a host that exists, such as one behind a router.
func (c *Cluster) Adopt(h *testbed.Host) *Node {
	n := &Node{Host: h, T: c.T, LogFile: filepath.Join(c.T.TempDir(), h.Name+".log"), cluster: c}
	c.Nodes = append(c.Nodes, n)
	c.T.Cleanup(n.checkLog)
	return n
}

// Await waits until ok returns true, and fails the test with the state of the cluster if that takes longer than Timeout.
func (c *Cluster) Await(what string, ok func() bool) {
	c.T.Helper()
	// The longer it takes, the less often it asks: most checks start a process, and other tests share the machine.
	for began := time.Now(); !ok(); time.Sleep(min(25*time.Millisecond+time.Since(began)/10, 250*time.Millisecond)) {
		if time.Since(began) > Timeout {
			var state, ready string
			if len(c.Nodes) > 0 {
				_, ready = c.Nodes[0].Get("/readyz")
				for _, kinds := range []string{"all", "events"} {
					out, errs, _ := c.Nodes[0].Try("get", kinds, "-o", "wide")
					state += out + errs
				}
			}
			c.T.Fatalf("not within %s: %s\n%s\n%s", Timeout, what, ready, state)
		}
	}
}

// Items returns the resources of a kind as a node lists them, or nil if it cannot. It uses the JSON route, since tests call it in loops
// and a start of warrenctl costs far more.
func Items[T any](n interface {
	Get(path string) (code int, body string)
}, kind string) []T {
	var list struct {
		Items []T `json:"items"`
	}
	code, body := n.Get("/v1/" + kind)
	if code != http.StatusOK || json.Unmarshal([]byte(body), &list) != nil {
		return nil
	}
	return list.Items
}
