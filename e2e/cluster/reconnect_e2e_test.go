//go:build e2e

package cluster

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestWorkerReceivesOnlyChanges counts the bytes on a worker's cable when it joins, and after either end has restarted.
func TestWorkerReceivesOnlyChanges(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster()
	services := 400
	var manifest strings.Builder
	for i := range services {
		fmt.Fprintf(&manifest, "---\napiVersion: warren.io/v1\nkind: Service\nmetadata: {name: s%d}\n", i)
		manifest.WriteString("spec: {image: \"warren.io/hello:1\", replicas: 0, ports: [{port: 80}]}\n")
	}
	m.Apply(manifest.String())
	awaitVIPs := func(at *harness.Node) {
		c.Await("the node has the VIP of each service", func() bool { return len(harness.Items[v1.VIP](at, "vips")) == services })
	}
	awaitVIPs(m)
	a.Join(m)
	awaitVIPs(a)
	whole := received(a)
	c.Await("the worker has them on its disk", func() bool { return strings.Count(string(cacheFile(a)), `"VIP/`) >= services })

	for _, restarted := range []*harness.Node{m, a} {
		before := received(a)
		restarted.KillWarren()
		restarted.Start("run")
		m.AwaitNodes(v1.NodeReady, "m", "a")
		services--
		m.Ctl("delete", fmt.Sprint("service/s", services))
		awaitVIPs(a)
		got := received(a) - before
		t.Logf("restart of %s: %d bytes; the join took %d", restarted.Name, got, whole)
		if got > whole/2 {
			t.Errorf("after the restart of %s the worker received %d bytes, want at most half of %d", restarted.Name, got, whole)
		}
	}
}
