//go:build e2e

package wireguard

import (
	"strings"
	"testing"
	"time"
)

// The mesh starts beside a link whose prefix covers its network, and leaves the machine its addresses and gateways.
func TestOverlappingLink(t *testing.T) {
	w := newWorld(t)
	a, b, c := w.node("a"), w.node("b"), w.node("c")
	ip := func(args string) string {
		t.Helper()
		out, err := a.Command(t.Context(), "ip", strings.Fields(args)...).CombinedOutput()
		if err != nil {
			t.Fatalf("ip %s: %v: %s", args, err, out)
		}
		return string(out)
	}
	wantError := func(want string) {
		t.Helper()
		if got := a.try(w.wish(a, w.nodes)); !strings.Contains(got, want) {
			t.Fatalf("error = %q, want %q", got, want)
		}
	}
	ip("link add docker0 up type bridge")
	ip("address add 10.0.200.1/8 dev docker0")
	ip("route add 172.30.0.0/16 via 10.0.0.1")
	wantError("the mesh address of this node, contains 10.0.0.1, this host's gateway on docker0")
	if got := ip("address"); strings.Contains(got, "10.0.0.1/") {
		t.Errorf("the mesh has taken the address of the gateway:\n%s", got)
	}

	ip("route del 172.30.0.0/16")
	w.tell(a, b)
	w.until("a reaches b", time.Minute, func() bool { return a.ping(b, 1, 0) == 0 })

	ip("address add 10.0.3.9/24 dev docker0")
	wantError("the subnet of node " + c.Name + ", contains 10.0.3.9")
	if got := ip("route get 10.0.3.7"); !strings.Contains(got, "dev docker0") {
		t.Errorf("the machine has lost the route to its network: %s", got)
	}
	w.until("a still reaches b", time.Minute, func() bool { return a.ping(b, 1, 0) == 0 })
}
