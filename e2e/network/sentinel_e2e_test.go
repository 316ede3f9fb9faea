//go:build e2e

package network

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/network/netif"
)

const peersProject = `name: p
services:
  server: {image: "warren.io/hello:1", deploy: {placement: {constraints: [node.role == manager]}}}
  near:
    image: warren.io/hello:1
    environment: {REVISION: "%d"}
    deploy: {placement: {constraints: [node.role == manager]}}
  far: {image: "warren.io/hello:1", deploy: {placement: {constraints: [node.role == worker]}}}
  stranger: {image: "warren.io/hello:1", networks: [other]}
networks: {other: {}}
`

func allPortsAddress(m *harness.Node, service string) string {
	return vipOf(m, service, func(v *v1.VIPSpec) bool { return len(v.Backends) > 0 }).AllPortsAddress
}

// TestSourceOfConnections checks that a Compose service connects from the address to which its name resolves.
func TestSourceOfConnections(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m", "a")[0]
	m.Apply(fmt.Sprintf(peersProject, 1))
	m.AwaitTasks(4)
	server, vip := taskOf(m, "p-server"), allPortsAddress(m, "p-server")
	mirror(c, server, 7000)
	for _, to := range []string{vip + ":7000", server.Status.Address + ":7000"} {
		for _, client := range []string{"p-near", "p-far"} {
			want := fmt.Sprintln(server.Metadata.Name, 7000, lookup(c, server, client+".warren"))
			awaitMirror(c, netNS(c, taskOf(m, client)), "tcp4", to, want)
			awaitMirror(c, netNS(c, taskOf(m, client)), "udp4", to, want)
		}
		checkRefused(c, netNS(c, taskOf(m, "p-stranger")), to)
	}
	if r := m.Run("", "sh", "-c", "(echo flush ruleset; nft list ruleset) | nft -c -f -"); !r.OK() {
		t.Errorf("nft cannot load the rules: %s", r.Stderr)
	}

	// Peers that gossip use one port in both directions, so the flow that the old task has begun never pauses.
	gossip := func(from v1.Task, to string) (conn *net.UDPConn) {
		if err := netif.InNamespace(netNS(c, from), func() (err error) {
			conn, err = net.DialUDP("udp4", &net.UDPAddr{Port: 7946}, &net.UDPAddr{IP: net.ParseIP(to), Port: 7946})
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	old, peer := taskOf(m, "p-near"), gossip(server, allPortsAddress(m, "p-near"))
	gossip(old, vip).Write([]byte("?"))
	m.Apply(fmt.Sprintf(peersProject, 2))
	m.Await("near is replaced", func() bool { return taskOf(m, "p-near").Metadata.Name != old.Metadata.Name })
	mirror(c, taskOf(m, "p-near"), 7946)
	m.Await("gossip reaches the successor", func() bool {
		peer.SetDeadline(time.Now().Add(time.Second))
		peer.Write([]byte("?"))
		n, _ := peer.Read(make([]byte, 100))
		return n > 1
	})
}

const sentinelProject = `name: r
services:
  first: {image: "warren.io/stack:1", command: redis-server --protected-mode no --repl-diskless-sync-delay 0}
  second:
    image: warren.io/stack:1
    command: redis-server --protected-mode no --repl-diskless-sync-delay 0 --replicaof first 6379
    depends_on: [first]
  sentinel:
    image: warren.io/stack:1
    command: sh -c 'cat /sentinel.conf >/tmp/conf && exec redis-server /tmp/conf --sentinel'
    configs: [{source: sentinel, target: /sentinel.conf}]
    depends_on: [second]
configs:
  sentinel:
    content: |
      port 6379
      sentinel resolve-hostnames yes
      sentinel monitor db first 6379 1
      sentinel down-after-milliseconds db 5000
      sentinel failover-timeout db 10000
`

// TestRedisSentinel fails over and back. Sentinel knows the master by its name, and replicas by their connections.
func TestRedisSentinel(t *testing.T) {
	harness.Local(t, "../../hack/fixtures/stack-image").Must()
	m := harness.New(t).Start("m")[0]
	m.Ctl("image", "import", "../../.build/stack.tar")
	m.Apply(sentinelProject)
	m.AwaitTasks(3)
	first, second := allPortsAddress(m, "r-first"), allPortsAddress(m, "r-second")
	sentinel := allPortsAddress(m, "r-sentinel")
	await := func(server, command, want string) {
		t.Helper()
		m.Await(fmt.Sprintf("%s answers %q with %q", server, command, want), func() bool {
			conn, err := m.Dial(t.Context(), "tcp4", server+":6379")
			if err != nil {
				return false
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(5 * time.Second))
			fmt.Fprint(conn, command, "\r\n")
			answer := make([]byte, 4096)
			n, _ := conn.Read(answer)
			return strings.Contains(string(answer[:n]), want)
		})
	}
	awaitRoles := func(master, replica, sale string) {
		t.Helper()
		await(master, "INFO replication", "slave0:ip="+replica+",port=6379,state=online")
		await(master, "SET last "+sale, "+OK")
		await(replica, "GET last", sale)
		await(sentinel, "INFO sentinel", "status=ok,address="+master+":6379,slaves=1,")
		await(sentinel, "SENTINEL replicas db", "master-link-status\r\n$2\r\nok")
	}
	awaitRoles(first, second, "apples")

	m.Ctl("scale", "service/r-first", "--replicas", "0")
	await(sentinel, "INFO sentinel", "address="+second)
	m.Ctl("scale", "service/r-first", "--replicas", "1")
	awaitRoles(second, first, "pears")

	await(sentinel, "SENTINEL failover db", "+OK")
	awaitRoles(first, second, "plums")
}
