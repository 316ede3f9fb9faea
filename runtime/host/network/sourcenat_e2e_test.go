//go:build e2e

package network

import (
	"net"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/nftables/isolation"
)

func TestServersThatTrustTheirSubnetSeeTasks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 2)
		service := func(name, vip string, task int) host.Service {
			s := w.service(nil, task)
			s.Name, s.Networks, s.Address, s.AllPortsAddress = name, []string{"red"}, vip, vip
			s.SourceNAT = &v1.SourceNAT{Outgoing: true, Incoming: true}
			return s
		}
		all := []host.Service{service("server", "10.1.0.1", 1), service("client", "10.1.0.2", 2)}
		w.set(all...)
		w.must((&isolation.Guard{Bridge: Bridge, Network: w.n.Current}).SetServices(t.Context(), all))
		server, client := w.tasks[0], w.tasks[1]
		task := client.Address.Addr().String()
		for port, want := range map[string]string{"25": task, "53": task, "631": task, "5432": task, "6379": "10.1.0.2"} {
			serve(t, server.NetNS, ":"+port)
			if got := ask(t, client.NetNS, net.JoinHostPort("10.1.0.1", port)); got != want {
				t.Errorf("port %s: source = %s, want %s", port, got, want)
			}
		}
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
	})
}
