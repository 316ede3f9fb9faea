//go:build e2e

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/isolation"
)

// newProject has a task with the node's prefix, two wide ones, and a wide internal one. Task i has the VIP 10.1.0.i.
func newProject(t *testing.T) *town {
	t.Helper()
	w := newTown(t, 1)
	for i := 2; i <= 4; i++ {
		a, err := w.n.AttachWide(t.Context(), fmt.Sprint("web-", i), netip.Addr{}, i == 4)
		w.must(err)
		w.tasks = append(w.tasks, a)
	}
	var all []host.Service
	for i, task := range w.tasks {
		s, vip := w.service(nil, i+1), fmt.Sprint("10.1.0.", i+1)
		s.Name, s.Networks, s.Address, s.AllPortsAddress = task.ID, []string{"red"}, vip, vip
		s.SourceNAT = &v1.SourceNAT{Outgoing: true, Incoming: true}
		all = append(all, s)
		serve(t, task.NetNS, ":4711")
	}
	w.set(all...)
	guard := &isolation.Guard{Bridge: Bridge, Network: w.n.Current, Links: w.n.Links, SubnetOf: w.n.SubnetOf}
	w.must(guard.SetServices(t.Context(), all))
	return w
}

// trusts decides like a server that admits the subnets of its links.
func (w *town) trusts(server host.Attachment, client string) bool {
	var own []net.Addr
	w.must(in(server.NetNS, func() (err error) {
		own, err = net.InterfaceAddrs()
		return err
	}))
	return slices.ContainsFunc(own, func(a net.Addr) bool { return a.(*net.IPNet).Contains(net.ParseIP(client)) })
}

func TestClientsAreInTheSubnetOfTheirServer(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newProject(t)
		client := w.tasks[2]
		for server, want := range map[int]string{1: client.Address.Addr().String(), 2: "10.1.0.3", 4: "10.1.0.3"} {
			got := ask(t, client.NetNS, fmt.Sprintf("10.1.0.%d:4711", server))
			if isTrusted := w.trusts(w.tasks[server-1], got); got != want || !isTrusted {
				t.Errorf("server %d: source = %s, trusted = %t; want %s, true", server, got, isTrusted, want)
			}
		}
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
	})
}

func TestFullTunnelKeepsSiblings(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newProject(t)
		vpn, sibling := w.tasks[1], w.tasks[2]
		w.shell(vpn.NetNS, "ip link add tun0 up type veth peer name tun1", "ip route replace default dev tun0")
		if got := ask(t, vpn.NetNS, "10.1.0.3:4711"); got != "10.1.0.2" {
			t.Errorf("the sibling sees %s", got)
		}
		if got := ask(t, sibling.NetNS, "10.1.0.2:4711"); got != "10.1.0.3" {
			t.Errorf("the VPN client sees %s", got)
		}
	})
}

func TestBroadcastsOfBothPrefixes(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newProject(t)
		var sockets []*net.UDPConn
		for _, task := range w.tasks {
			sockets = append(sockets, w.joinGroup(task.NetNS, "", discoveryPort))
		}
		for _, bridgeFilter := range []string{"1", "0"} { // Docker turns it on
			err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte(bridgeFilter), 0)
			if !errors.Is(err, os.ErrNotExist) {
				w.must(err)
			}
			for sender, to := range map[int]string{0: "10.0.1.255", 1: "10.1.255.255", 3: "10.1.255.255"} {
				w.sendTo(sockets[sender], to, discoveryPort, to)
				for _, socket := range sockets {
					if got, from := w.receive(socket); got != to || from.Addr() != w.tasks[sender].Address.Addr() {
						t.Errorf("the broadcast to %s arrives as %q from %s", to, got, from)
					}
				}
			}
		}
	})
}

func TestTasksKeepTheirPrefix(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newProject(t)
		c, _ := w.n.Current()
		n := openNetwork(t, w.n.config.RunDir)
		if renumbers, err := n.Renumbers(c); renumbers || err != nil {
			t.Fatalf("Renumbers = %t, %v", renumbers, err)
		}
		w.must(n.Configure(t.Context(), c))
		_, err := n.AttachWide(t.Context(), "web-1", netip.Addr{}, false)
		w.must(err)
		mustAttach(t, n, "web-2")
		for i, want := range []string{"10.0.1.0/24", "10.0.0.0/15"} {
			a, err := n.Join(t.Context(), w.tasks[i].ID)
			w.must(err)
			if got := n.SubnetOf(a.Address.Addr()); a != w.tasks[i] || got.String() != want {
				t.Errorf("got %v in %s, want %v in %s", a, got, w.tasks[i], want)
			}
		}
	})
}

func TestNoWideSubnetAroundStrangers(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 0)
		c, _ := w.n.Current()
		for i, services := range []string{"10.2.0.0/16", "10.1.0.0/24"} {
			c.Services = netip.MustParsePrefix(services)
			w.must(w.n.Configure(t.Context(), c))
			a, err := w.n.AttachWide(t.Context(), fmt.Sprint("web-", i), netip.Addr{}, false)
			w.must(err)
			if got := w.n.SubnetOf(a.Address.Addr()); got != c.Subnet {
				t.Errorf("with services in %s the subnet is %s", services, got)
			}
		}
	})
}
