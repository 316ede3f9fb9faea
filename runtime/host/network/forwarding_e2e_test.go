//go:build e2e

package network

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
)

// plant is a company whose machine has a second card, with a PLC behind it.
type plant struct {
	*company
	plc string
}

func newPlant(t *testing.T) *plant {
	p := &plant{company: newCompany(t)}
	p.sysctl("ip_forward=0") // a new namespace inherits it
	p.plc = filepath.Join(p.run, "plc")
	h, _, err := netif.OpenNamespace(p.plc)
	p.must(err)
	h.Close()
	p.ip("", "link add field up type veth peer far netns "+p.plc)
	p.ip("", "address add 203.0.113.1/24 dev field")
	p.ip(p.plc, "link set far up")
	p.ip(p.plc, "address add 203.0.113.2/24 dev far")
	p.ip(p.plc, "route add default via 203.0.113.1")
	p.ip(p.outside, "route add default via 192.0.2.1")
	serve(t, p.plc, ":502")
	return p
}

func (p *plant) sh(script string) string {
	p.t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (p *plant) sysctl(settings string) {
	p.t.Helper()
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		p.sh("echo " + value + " >/proc/sys/net/ipv4/" + name)
	}
}

func (p *plant) settings() string { return p.sh("ip rule; grep -r . /proc/sys/net/ipv4/conf") }

// wantOpen connects from the office.
func (p *plant) wantOpen(when, address string, want bool) {
	p.t.Helper()
	timeout := 300 * time.Millisecond
	if want {
		timeout = 20 * time.Second
	}
	conn, err := p.dialAs("192.0.2.2", address, timeout)
	if err == nil {
		conn.Close()
	}
	if (err == nil) != want {
		p.t.Fatalf("%s: connecting to %s: %v, want open = %t\n%s", when, address, err, want, p.ip("", "rule"))
	}
}

const plcAddress = "203.0.113.2:502"

func (p *plant) wantOnlyPublished(when string) {
	p.t.Helper()
	p.wantOpen(when, "192.0.2.1:22", true)
	p.wantOpen(when, "192.0.2.1:8000", true)
	for _, address := range []string{"10.0.1.3:80", "10.1.0.5:8080", "10.0.1.1:22"} {
		p.wantOpen(when, address, false)
	}
	ask(p.t, p.tasks[1].NetNS, plcAddress)
}

func TestEitherGuardStopsRouting(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.sysctl("conf/all/accept_redirects=0")
		before := p.settings()
		p.start()
		p.wantOnlyPublished("at the start")

		p.sh("while ip rule del protocol 88; do :; done") // as systemd-networkd does
		p.wantOpen("without routing rules", plcAddress, false)
		p.repair()
		runNft(t, "flush ruleset")
		p.wantOpen("without packet rules", plcAddress, false)

		p.must(openNetwork(t, p.run).Teardown(t.Context()))
		p.ip("", "link del wgd-0a1b2c3d")
		if after := p.settings(); after != before {
			t.Errorf("the machine had\n%s\nand is left with\n%s", before, after)
		}
	})
}

func TestOwnerKeepsRouting(t *testing.T) {
	const all, links = "ip_forward=1", "conf/uplink/forwarding=1 conf/field/forwarding=1"
	for name, c := range map[string]struct{ before, after string }{
		"all-before": {before: all}, "all-after": {after: all},
		"links-before": {before: links}, "links-after": {after: links},
	} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				p := newPlant(t)
				p.sysctl(c.before)
				p.start()
				p.sysctl(c.after)
				p.repair()
				p.wantOpen("with Warren", plcAddress, true)
				p.wantOnlyPublished("on a router")
				p.must(p.n.Teardown(t.Context()))
				p.wantOpen("after a teardown", plcAddress, true)
			})
		})
	}
}

func TestOwnerEndsRouting(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.sysctl("ip_forward=1")
		p.start()
		p.sysctl("ip_forward=0")
		p.repair()
		p.wantOpen("afterwards", plcAddress, false)
		p.wantOnlyPublished("afterwards")
	})
}

func TestBridgeOfTheMachineStillSwitches(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.sh(`ip link add lan up type bridge nf_call_iptables 1
			for port in uplink field; do ip address flush $port; ip link set $port master lan; done
			ip address add 192.0.2.1/24 dev lan`)
		p.ip(p.plc, "address add 192.0.2.9/24 dev far")
		p.start()
		p.wantOpen("on a bridge", "192.0.2.9:502", true)
		p.wantOpen("on a bridge", "192.0.2.1:8000", true)
	})
}

func TestUnusualRulesOfTheMachine(t *testing.T) {
	for name, c := range map[string]struct{ script, own string }{
		"no-room":     {"ip route add 10.0.0.0/8 dev field table 9; ip rule add priority 1 table 9", "192.0.2.1"},
		"local-moved": {"ip rule add priority 32765 table local; ip rule del priority 0", "192.0.2.1"},
		"proxy":       {"ip route add local 198.51.100.0/24 dev lo table 9; ip rule add table 9", "198.51.100.7"},
	} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				p := newPlant(t)
				p.sh(c.script)
				p.start()
				p.wantOpen(name, plcAddress, false)
				p.wantOnlyPublished(name)
				p.wantRoute(c.own+" from 192.0.2.2 iif uplink", "local")
				p.wantRoute("10.0.1.1 from 10.0.1.2 iif "+Bridge, "local")
			})
		})
	}
}

func TestTasksForwardAsInDocker(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.start()
		if got := p.ip(p.tasks[0].NetNS, "-4 netconf show dev "+taskLink); !strings.Contains(got, "forwarding on") {
			t.Errorf("a task has %s", got)
		}
	})
}

func TestVPNWithItsOwnTable(t *testing.T) {
	for _, name := range []string{"subnet-before", "subnet-after", "exit-before", "exit-after"} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				kind, order, _ := strings.Cut(name, "-")
				p := newPlant(t)
				if order == "after" {
					p.start()
				}
				routes := map[string]string{"subnet": "10.0.0.0/8", "exit": "default"}
				p.ip("", "route add "+routes[kind]+" dev field table 52")
				p.ip("", "route add throw 192.0.2.0/24 table 52")
				p.ip("", "rule add priority 5270 table 52")
				if order == "before" {
					p.start()
				}
				p.repair()
				p.wantOnlyPublished(name)
				p.who("", "tcp4", "10.1.0.5:8080")
				p.wantRoute("10.0.2.2 from 10.0.1.2 iif "+Bridge, "dev wgd-")
				p.wantRoute("10.0.50.7", "dev field")
				for _, client := range []string{"10.9.0.7", "10.0.50.7", "10.0.1.3"} {
					p.ip(p.plc, "address add "+client+" dev far")
					p.askFromField(client, "tcp4")
				}

				p.ip("", "link add wgr-0a1b2c3d up type bridge")
				p.ip("", "address add 10.0.0.1 dev wgr-0a1b2c3d")
				p.sysctl("conf/wgr-0a1b2c3d/forwarding=1 conf/wgr-0a1b2c3d/rp_filter=2")
				p.ip("", "route add 10.0.2.0/23 dev wgr-0a1b2c3d table 7073")
				p.wantRoute("10.0.2.2 from 10.0.3.2 iif wgr-0a1b2c3d", "dev wgr-")
			})
		})
	}
}

// askFromField uses the published port at the address of the second card, and returns what the task sees.
func (p *plant) askFromField(client, network string) (seen string) {
	p.t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}, Timeout: 20 * time.Second}
	if network == "udp4" {
		d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(client)}
	}
	var conn net.Conn
	p.must(in(p.plc, func() (err error) { conn, err = d.Dial(network, "203.0.113.1:8000"); return err }))
	defer conn.Close()
	_, seen = p.hear(conn, network == "udp4")
	return seen
}

// With an exit node, Tailscale routes the networks of all links into its tunnel, so that nothing leaks there.
func TestVPNRouteToOurOwnSubnetIsNoOverlap(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.start()
		p.sh("ip rule add priority 5270 table 52; for n in 1 50; do ip route add 10.0.$n.0/24 dev field table 52; done")
		p.repair()
		p.wantOnlyPublished("with an exit node")
		config, _ := p.n.Current()
		m, err := readMachine(p.n.links)
		p.must(err)
		if got := m.overlaps(config, "/dev/null"); len(got) != 1 || got[0].Network != "10.0.50.0/24" {
			t.Errorf("overlaps = %v, want only 10.0.50.0/24", got)
		}
	})
}

func TestNetworkManagerResetsALink(t *testing.T) {
	isolated(t, func(t *testing.T) {
		p := newPlant(t)
		p.start()
		calls := make(chan struct{}, 1)
		go func() { _ = netif.WatchRemovals(t.Context(), func() { chans.Notify(calls) }) }()
		<-calls
		p.sysctl("conf/uplink/forwarding=0")
		select {
		case <-calls:
		case <-time.After(20 * time.Second):
			t.Fatal("the reset was not noticed")
		}
		p.repair()
		p.wantOpen("afterwards", plcAddress, false)
		p.wantOnlyPublished("afterwards")
	})
}

func TestStaleRoutingRulesGo(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newTown(t, 1)
		w.set(w.service(nil, 1))
		c, _ := w.n.Current()
		w.must(w.n.Configure(t.Context(), c))
		const list = "ip rule | sort"
		before := w.shell("", list)
		stale := routedByMain(c.Services)
		stale.priority, stale.from = routedPriority+1, c.Subnet
		w.must(w.n.links.RuleAdd(stale.netlink()))
		w.shell("", "while ip rule del priority 32762; do :; done")
		w.must(w.n.Configure(t.Context(), c))
		if after := w.shell("", list); after != before {
			t.Errorf("one pass gives the rules\n%s\nwant\n%s", after, before)
		}
	})
}
