//go:build e2e

package network

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
	nft "warren.io/warren/runtime/host/network/nftables"
)

// runNft runs the machine's nft, which must succeed without a complaint.
func runNft(t *testing.T, args ...string) string {
	t.Helper()
	var errs strings.Builder
	cmd := exec.Command("nft", args...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil || errs.Len() > 0 {
		t.Fatalf("nft %s: %v\n%s\n%s", strings.Join(args, " "), err, errs.String(), out)
	}
	return string(out)
}

// TestRulesetCanBeSaved: nft lists Warren's tables with every feature in use, and loads that listing. If it could not, a machine whose
// administrator has saved it would boot without a firewall.
func TestRulesetCanBeSaved(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 3)
		if _, err := w.n.AttachInternal(t.Context(), "internal", netip.Addr{}); err != nil {
			t.Fatal(err)
		}
		if err := (nft.Tunnels{"wgd-0a1b2c3d", "wgr-0a1b2c3d"}).Apply(); err != nil {
			t.Fatal(err)
		}
		w.shell("", "ip route add 203.0.113.0/24 via 192.0.2.2 advmss 1200", "ip route add default via 192.0.2.2 advmss 1300")
		w.restart(false)
		service := func(n int, change func(*v1.VIPSpec), tasks ...int) host.Service {
			s := w.service(nil, tasks...)
			s.Name, s.Address = fmt.Sprint("s", n), fmt.Sprint("10.1.0.", n)
			change(&s.VIPSpec)
			return s
		}
		all := []host.Service{
			service(1, func(s *v1.VIPSpec) { s.AllPortsAddress, s.Networks = s.Address, []string{"red"} }, 1),
			service(2, func(s *v1.VIPSpec) { s.Networks = []string{"red", "green"} }, 2),
			service(3, func(s *v1.VIPSpec) { s.Ports[0].Publish, s.Ports[0].HostPort = v1.PublishCluster, 8000 }, 3),
			service(4, func(s *v1.VIPSpec) { s.AllPortsAddress = s.Address }),
			service(5, func(s *v1.VIPSpec) { s.Affinity = v1.AffinityClientIP }, 3, 3),
			service(6, func(s *v1.VIPSpec) {
				for i := range 30 {
					s.Backends = append(s.Backends, v1.Backend{Address: fmt.Sprint("10.0.2.", i+2)})
				}
			}),
		}
		start := func() {
			w.b = newBalancer(w.n)
			w.set(all...)
			if err := (&isolation.Guard{Bridge: Bridge, Network: w.n.Current}).SetServices(t.Context(), all); err != nil {
				t.Fatal(err)
			}
		}
		check := func(when string) {
			t.Helper()
			for _, c := range []struct {
				from, address string
				want          int // 0: refused
			}{
				{w.tasks[1].NetNS, "10.1.0.1:80", 1}, {w.tasks[0].NetNS, "10.1.0.2:8080", 2}, {"", "10.1.0.5:8080", 3}, {"", "127.0.0.1:8000", 3},
				{w.tasks[2].NetNS, "10.1.0.1:80", 0}, {w.tasks[2].NetNS, w.tasks[0].Address.Addr().String() + ":80", 0},
			} {
				got := 0
				conn, err := w.dial(c.from, "tcp4", c.address)
				if err == nil {
					got, _ = w.hear(conn, false)
					conn.Close()
				}
				if got != c.want {
					t.Errorf("%s: task %d answers at %s, want %d: %v", when, got, c.address, c.want, err)
				}
			}
		}
		start()
		check("at first")
		if text := runNft(t, "-j", "list", "ruleset"); !json.Valid([]byte(text)) {
			t.Errorf("no JSON: %s", text)
		}
		saved := filepath.Join(t.TempDir(), "nftables.conf")
		if err := os.WriteFile(saved, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600); err != nil {
			t.Fatal(err)
		}
		runNft(t, "-f", saved)
		check("with the saved rules")
		runNft(t, "list", "ruleset")
		all[0].Backends, all[1].Backends = all[1].Backends, all[0].Backends
		w.tasks[0], w.tasks[1] = w.tasks[1], w.tasks[0]
		start()
		if task, _ := w.who("", "tcp4", "10.1.0.1:80"); task != 2 {
			t.Errorf("after a start with the saved rules task %d answers, want 2", task)
		}
	})
}
