//go:build e2e

package gateway

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
	"warren.io/warren/e2e/testbed"
)

// twin returns a host whose tasks have the memory and the disk of a gateway.
func twin(t *testing.T, disk string, flags ...string) (*harness.Node, Machine) {
	t.Helper()
	postgres.BuildImage(t)
	c := harness.New(t)
	n, outside := c.Add("gateway"), c.Add("outside")
	limits, err := n.Confine(testbed.Limits{Memory: 1 << 30, Processes: 600, Disk: disk, Bandwidth: 40e6, IOPS: 1000})
	if err != nil {
		t.Fatal(err)
	}
	n.Env = []string{"PATH=" + filepath.Dir(n.Binary("warrenctl")) + ":" + os.Getenv("PATH")}
	n.StartManager(flags...)
	n.AwaitNodes(v1.NodeReady, n.Name)
	n.Ctl("image", "import", postgres.Image)
	return n, Machine{
		Timeout: harness.Timeout,
		Sh: func(_ context.Context, script string) (string, error) {
			r := n.Run("", "sh", "-c", script)
			if !r.OK() {
				return r.Text(), r.Err
			}
			return r.Out, nil
		},
		Dial: func(ctx context.Context) (net.Conn, error) {
			return outside.Dial(ctx, "tcp", fmt.Sprintf("%s:%d", n.Address.Addr(), Port))
		},
		FreeMemory: func() int { return int(limits.FreeMemory() >> 20) },
	}
}

// TestGateway leaves out the table of open files, which the twin shares with this machine.
func TestGateway(t *testing.T) {
	t.Parallel()
	node, machine := twin(t, "1200M")
	shop := Open(t, machine)
	// Each resource goes in the gentlest way and in the harshest.
	all := []Neighbour{
		{Resource: "memory", Rate: 15}, {Resource: "memory", Many: true},
		{Resource: "disk", Rate: 60}, {Resource: "disk", Many: true},
		{Resource: "inodes", Rate: 6000}, {Resource: "inodes", Many: true},
		{Resource: "processes", Rate: 80}, {Resource: "processes", Many: true},
	}
	for _, n := range all {
		if !t.Run(n.String(), func(t *testing.T) { shop.Exhaust(t, n) }) {
			return
		}
	}
	for _, n := range []Neighbour{{Resource: "processor", Many: true}, {Resource: "bandwidth", Many: true}} {
		t.Run(n.String(), func(t *testing.T) { shop.Share(t, n) })
	}
	servers := []Neighbour{{Resource: "server", Rate: 30}, {Resource: "server", Rate: 30, Many: true}, {Resource: "shared", Rate: 30}}
	for _, n := range servers {
		if !t.Run(n.String(), func(t *testing.T) { shop.Spare(t, n) }) {
			return
		}
	}
	t.Run("a crash of the node", func(t *testing.T) {
		shop.Restart(t, func() {
			if metrics := node.Get("/metrics").Body; !strings.Contains(metrics, "\nwarren_shortage{") {
				t.Error("the metric warren_shortage is missing")
			}
			node.KillWarren()
			node.StartManager()
		})
	})
	t.Run("full but steady", shop.Fill)
	t.Run("no inode is left", shop.Overrun)
}
