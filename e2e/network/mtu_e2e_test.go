//go:build e2e

package network

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// TestUplinkShrinks changes the MTU of a running node, on a network that drops ICMP errors. The cases of one node are
// in runtime/host/network.
func TestUplinkShrinks(t *testing.T) {
	const size = 20_000
	padding := strings.Repeat("x", size)
	c := harness.New(t)
	m := c.Start("m", "a")[0]
	till := c.AddOutsider("till")
	m.Apply(everywhere + "  env: {PADDING: " + padding + `}
---
apiVersion: warren.io/v1
kind: Ingress
metadata: {name: web}
spec: {rules: [{service: web, port: 80}]}
`)
	tasks := m.AwaitTasks(2)

	const dropICMP = "add table ip path; add chain ip path in { type filter hook prerouting priority -400; }; " +
		`add rule ip path in iifname "eth0" icmp type destination-unreachable drop`
	for _, x := range append(c.Nodes, till) {
		runIP(x, "link", "set", "eth0", "gso_max_segs", "1") // a veth passes a batch of any size
		if out, err := x.Command(t.Context(), "nft", dropICMP).CombinedOutput(); err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}
	l := till.Listen(":80")
	defer l.Close()
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, padding) }))

	// awaitTransfers wants several uploads and downloads in a row, since the node picks a task for each.
	awaitTransfers := func(what, from, address string) {
		t.Helper()
		client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial(from)}}
		c.Await(what, func() bool {
			for range 16 {
				request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/env", nil)
				request.Header.Set("Padding", padding)
				response, err := client.Do(request)
				if err != nil {
					return false
				}
				n, err := io.Copy(io.Discard, response.Body)
				if response.Body.Close(); err != nil || n < size {
					return false
				}
			}
			return true
		})
	}
	node, outside := m.Address.Addr().String(), till.Address.Addr().String()
	for _, mtu := range []string{"1500", "1300"} {
		runIP(m, "link", "set", "eth0", "mtu", mtu)
		awaitTransfers("the machine at "+mtu, m.NetNS, outside)
		for _, task := range tasks {
			awaitTransfers(task.Metadata.Name+" at "+mtu, namespaceOf(c, task), outside)
			awaitTransfers(task.Metadata.Name+" through the mesh at "+mtu, namespaceOf(c, task), awaitVIP(m, "web", 2))
		}
		awaitTransfers("the published port at "+mtu, till.NetNS, node+":8000")
		awaitTransfers("the ingress at "+mtu, till.NetNS, node)
	}
}
