//go:build e2e

package network

import (
	"strings"
	"testing"
)

// TestForwardedClientIsNoNeighbour has a server that would relay mail for its own subnet, 10.0.0.0/15.
func TestForwardedClientIsNoNeighbour(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	machines := c.start("m", "a")
	m, a := machines[0], machines[1]
	outside, err := c.Network.AddHost("out")
	if err != nil {
		t.Fatal(err)
	}
	m.Ctl("node", "cordon", "a")
	m.Ctl("patch", "cluster/warren", "-p", `{"spec": {"nodeSettings": [{"set": {"ipv6Publish": true}}]}}`)
	m.Apply("name: mail\nservices: {smtp: {image: 'warren.io/hello:1', ports: ['2525:25', '[::]:2526:25']}}\n", "--wait")
	m.ip("address", "add", "2001:db8::1/64", "dev", "eth0", "nodad")
	a.ip("address", "add", "2001:db8::2/64", "dev", "eth0", "nodad")
	task := m.taskOf("mail-smtp")
	c.mirror(task, 25)
	for _, path := range []struct{ from, to, source string }{
		{outside.NetNS, m.Address.Addr().String() + ":2525", outside.Address.Addr().String()},
		{outside.NetNS, a.Address.Addr().String() + ":2525", "10.255.255.253"},
		{a.NetNS, "[2001:db8::1]:2526", "10.255.255.253"},
		{m.NetNS, "[2001:db8::2]:2526", "10.255.255.253"},
		{a.NetNS, task.Status.Address + ":25", "10.0.2.1"}, // as the ingress does
	} {
		c.Await(path.to+" sees "+path.source, func() bool {
			answer, err := c.exchange(path.from, "tcp", path.to, "?")
			return err == nil && strings.HasSuffix(answer, " "+path.source)
		})
	}
	if _, errs, err := m.Run("", "sh", "-c", "(echo flush ruleset; nft list ruleset) | nft -c -f -"); err != nil {
		t.Errorf("nft cannot load the rules: %s", errs)
	}
}
