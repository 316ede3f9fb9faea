//go:build e2e

package network

import (
	"strings"
	"testing"
)

// The forward matches any destination, as many do, and must not take the connections to a virtual IP.
func TestOwnersPortForwardStays(t *testing.T) {
	const iptables = `for chain in PREROUTING OUTPUT; do
		X -t nat -A $chain -p tcp --dport 8000:8080 -j DNAT --to 192.0.2.1:554; done`
	for name, c := range map[string]struct{ add, remove string }{
		"iptables-nft":    {iptables, "X -t nat -F"},
		"iptables-legacy": {iptables, "X -t nat -F"},
		"nftables": {`for hook in prerouting output; do nft "add table own; add chain own $hook {
			type nat hook $hook priority 0; tcp dport 8000-8080 dnat to 192.0.2.1:554; }"; done`, "nft flush table own"},
	} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				runScript(t, strings.ReplaceAll(c.add, "X", name))
				w := newPublishingTown(t)
				serve(t, "", ":554")
				want := func(wantTask bool, address string, clients ...string) {
					t.Helper()
					for _, from := range clients {
						if task, _ := w.who(from, "tcp4", address); (task == 1) != wantTask {
							t.Errorf("from %q, %s leads to the task: %t, want %t", from, address, !wantTask, wantTask)
						}
					}
				}
				want(false, "192.0.2.1:8000", "", w.tasks[0].NetNS, w.outside)
				want(true, "10.1.0.5:8080", "", w.tasks[0].NetNS)
				runScript(t, strings.ReplaceAll(c.remove, "X", name))
				want(true, "192.0.2.1:8000", "", w.tasks[0].NetNS, w.outside)
			})
		})
	}
}
