//go:build e2e

package network

import (
	"net"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/netif"
)

// TestFullConnectionTable lets a task fill the table of its node. The kernel counts for each network namespace.
func TestFullConnectionTable(t *testing.T) {
	r := newResolver(harness.New(t).Add("m"))
	r.Run("600", "tee", "/proc/sys/net/netfilter/nf_conntrack_udp_timeout").Must()
	const firstPort, ports = 10000, 20000
	_, size := network.ConnectionTable()
	err := netif.InNamespace(r.netns, func() error {
		for range size/ports + 1 {
			conn, err := net.ListenUDP("udp4", nil)
			if err != nil {
				return err
			}
			defer conn.Close()
			for port := range ports {
				conn.WriteToUDP(nil, &net.UDPAddr{IP: net.ParseIP(r.server), Port: firstPort + port})
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	awaitWhy(r.Node, "node/m", "short of connections because of service/web")
	r.Apply(`apiVersion: warren.io/v1
kind: Service
metadata: {name: shop}
spec: {image: warren.io/hello:1, readiness: {tcp: {port: 9}}}
`)
	r.Await("why of a service that is not ready names the table, the task and the remedy", func() bool {
		out := r.Try("why", "service/shop").Out
		return strings.Contains(out, "most entries are from task web-1-1") && strings.Contains(out, "nf_conntrack_max")
	})
}
