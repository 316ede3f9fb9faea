//go:build e2e

package network

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// TestNAT checks that workers behind symmetric routers reach each other through the manager, and directly as soon as the routers allow it.
// All four combinations are tested in runtime/host/network/wireguard.
func TestNAT(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m")[0]
	var routers []*testbed.Router
	for _, name := range []string{"a", "b"} {
		r, err := c.Network.AddRouter("r"+name, testbed.Symmetric)
		if err != nil {
			t.Fatal(err)
		}
		h, err := r.AddHost(name)
		if err != nil {
			t.Fatal(err)
		}
		routers = append(routers, r)
		x := c.Adopt(h)
		x.Join(m)
		m.AwaitNodes(v1.NodeReady, name)
		x.ImportImage(m)
	}
	m.Apply(everywhere)
	tasks := m.AwaitTasks(3)
	startEcho(c, tasks...)
	checkAllEcho(c, "behind routers", tasks)
	c.Await("a and b are relayed", func() bool { return pathTo(m, "a", "b") == "relayed" && pathTo(m, "b", "a") == "relayed" })
	for _, r := range routers {
		if err := r.SetNAT(testbed.EndpointIndependent); err != nil {
			t.Fatal(err)
		}
	}
	c.Await("a and b are direct", func() bool {
		_ = echo(c, "udp4", tasks[0], tasks[1], 100)
		return pathTo(m, "a", "b") == "direct" && pathTo(m, "b", "a") == "direct"
	})
	checkAllEcho(c, "when the routers allow more", tasks)
	c.Await("the manager says that it sees two nodes elsewhere than they are", func() bool { return len(harness.Item[v1.Node](m, "nodes", "m").Status.Sees) == 2 })
}

// pathTo returns how one node reaches another, according to describe.
func pathTo(m *harness.Node, from, to string) string {
	out := m.Try("describe", "node/"+from).Out
	_, peers, _ := strings.Cut(out, "\nPEER ")
	for line := range strings.Lines(peers) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == to {
			return f[1]
		}
	}
	return ""
}
