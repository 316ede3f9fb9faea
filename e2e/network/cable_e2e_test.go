//go:build e2e

package network

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestPrivateCable joins a node over a second link, to a manager that advertises its address on the LAN.
func TestPrivateCable(t *testing.T) {
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	runIP(m, "link", "add", "eth1", "type", "veth", "peer", "name", "eth1", "netns", w.NetNS)
	for x, address := range map[*harness.Node]string{m: "192.168.77.1/24", w: "192.168.77.2/24"} {
		runIP(x, "address", "add", address, "dev", "eth1")
		runIP(x, "link", "set", "eth1", "up")
	}
	m.Start("run", "--node-name", "m", "--listen", ":7070", "--advertise", m.APIAddress())
	m.AwaitNodes(v1.NodeReady, "m")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	w.Start("join", "192.168.77.1:7070", "--token", token, "--node-name", "w")
	m.AwaitNodes(v1.NodeReady, "w")
	awaitTunnel := func(to string) {
		t.Helper()
		c.Await("the tunnel leads to "+to, func() bool {
			if conn, err := w.Dial(t.Context(), "udp4", "10.0.0.1:9"); err == nil { // an idle tunnel is not checked
				conn.Write(make([]byte, 500))
				conn.Close()
			}
			out := m.Try("describe", "node/m").Out
			return strings.Contains(strings.Join(strings.Fields(out), " "), "w direct "+to+":7072")
		})
	}
	awaitTunnel("192.168.77.2")
	runIP(m, "link", "set", "eth1", "down")
	awaitTunnel(w.Address.Addr().String())
	runIP(m, "link", "set", "eth1", "up")
	awaitTunnel("192.168.77.2")
}
