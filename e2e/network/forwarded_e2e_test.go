//go:build e2e

package network

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestForwardedClientIsNoNeighbour has a server that would relay mail for its own subnet, 10.0.0.0/15.
func TestForwardedClientIsNoNeighbour(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	machines := c.Start("m", "a")
	m, a := machines[0], machines[1]
	outside, err := c.Network.AddHost("out")
	if err != nil {
		t.Fatal(err)
	}
	m.Ctl("node", "cordon", "a")
	m.Ctl("patch", "cluster/warren", "-p", `{"spec": {"nodeSettings": [{"set": {"ipv6Publish": true}}]}}`)
	m.Apply("name: mail\nservices: {smtp: {image: 'warren.io/hello:1', ports: ['2525:25', '[::]:2526:25']}}\n", "--wait")
	runIP(m, "address", "add", "2001:db8::1/64", "dev", "eth0", "nodad")
	runIP(a, "address", "add", "2001:db8::2/64", "dev", "eth0", "nodad")
	task := taskOf(m, "mail-smtp")
	mirror(c, task, 25)
	for _, path := range []struct{ from, to, source string }{
		{outside.NetNS, m.Address.Addr().String() + ":2525", outside.Address.Addr().String()},
		{outside.NetNS, a.Address.Addr().String() + ":2525", "10.255.255.253"},
		{a.NetNS, "[2001:db8::1]:2526", "10.255.255.253"},
		{m.NetNS, "[2001:db8::2]:2526", "10.255.255.253"},
		{a.NetNS, task.Status.Address + ":25", "10.0.2.1"}, // as the ingress does
	} {
		c.Await(path.to+" sees "+path.source, func() bool {
			answer, err := exchange(c, path.from, "tcp", path.to, "?")
			return err == nil && strings.HasSuffix(answer, " "+path.source)
		})
	}
	if r := m.Run("", "sh", "-c", "(echo flush ruleset; nft list ruleset) | nft -c -f -"); !r.OK() {
		t.Errorf("nft cannot load the rules: %s", r.Stderr)
	}
}
