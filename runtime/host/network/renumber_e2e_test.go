//go:build e2e

package network

import (
	"errors"
	"net/netip"
	"testing"
)

func TestRestartWithUnusableSubnet(t *testing.T) {
	isolated(t, func(t *testing.T) {
		c := newCompany(t)
		c.start()
		old, _ := c.n.Current()
		next := old
		next.Tasks, next.Subnet = netip.MustParsePrefix("10.80.0.0/16"), netip.MustParsePrefix("10.80.1.0/24")
		c.ip("", "link add virbr0 up type bridge")
		c.ip("", "address add 10.80.1.1/24 dev virbr0")
		restart := func() (cause error) {
			c.n = openNetwork(t, c.run)
			if _, cause = c.n.Renumbers(next); cause == nil {
				t.Fatal("the subnet of virbr0 was accepted")
			}
			c.must(c.n.Stay(next.MTU, cause))
			select {
			case <-c.n.Configured():
			default:
				t.Fatal("tasks still wait for the network")
			}
			return cause
		}

		runNft(t, "flush ruleset")
		_ = restart()
		if got, _ := c.n.Current(); got != old {
			t.Errorf("configuration = %v, want %v", got, old)
		}
		serve(t, c.outside, ":443")
		if seen := ask(t, mustAttach(t, c.n, "web-3").NetNS, "192.0.2.2:443"); seen != "192.0.2.1" {
			t.Errorf("a new task is seen as %s, want the machine", seen)
		}

		c.ip("", "link del "+Bridge)
		cause := restart()
		if _, err := c.n.Attach(t.Context(), "web-4", netip.Addr{}); !errors.Is(err, cause) {
			t.Errorf("without a record of the old networks: %v, want %v", err, cause)
		}
	})
}
