//go:build e2e

package network

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// TestUplinkShrinks changes the MTU of a running node, on a network that drops ICMP errors. The cases of one node are
// in runtime/host/network.
func TestUplinkShrinks(t *testing.T) {
	const size = 20_000
	padding := strings.Repeat("x", size)
	c := newCluster(t)
	m := c.start("m", "a")[0]
	till := &machine{c.Add("till"), c}
	m.Apply(everywhere + "  env: {PADDING: " + padding + `}
---
apiVersion: warren.io/v1
kind: Ingress
metadata: {name: web}
spec: {rules: [{service: web, port: 80}]}
`)
	tasks := m.awaitTasks(2)

	const dropICMP = "add table ip path; add chain ip path in { type filter hook prerouting priority -400; }; " +
		`add rule ip path in iifname "eth0" icmp type destination-unreachable drop`
	for _, x := range append(c.machines, till) {
		x.ip("link", "set", "eth0", "gso_max_segs", "1") // a veth passes a batch of any size
		if out, err := x.Command(t.Context(), "nft", dropICMP).CombinedOutput(); err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}
	var l net.Listener
	if err := till.Do(func() (err error) { l, err = net.Listen("tcp4", ":80"); return err }); err != nil {
		t.Fatal(err)
	}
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
		m.ip("link", "set", "eth0", "mtu", mtu)
		awaitTransfers("the machine at "+mtu, m.NetNS, outside)
		for _, task := range tasks {
			awaitTransfers(task.Metadata.Name+" at "+mtu, c.namespaceOf(task), outside)
			awaitTransfers(task.Metadata.Name+" through the mesh at "+mtu, c.namespaceOf(task), m.vip("web", 2))
		}
		awaitTransfers("the published port at "+mtu, till.NetNS, node+":8000")
		awaitTransfers("the ingress at "+mtu, till.NetNS, node)
	}
}
