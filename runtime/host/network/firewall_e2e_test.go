//go:build e2e

package network

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/firewall"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

// The clients of these tests. Nothing of Warren runs while the rules change.
const neighbour, stranger = "192.0.2.2", "203.0.113.9"

var everybody = []string{neighbour, stranger}

// firewallStep changes the rules for each $protocol, and then admits some clients.
type firewallStep struct {
	script string
	admits []string
}

const nftablesInput = `nft 'add table inet filter
	add chain inet filter input { type filter hook input priority %d; policy drop; }
	add rule inet filter input ct state established,related accept; add rule inet filter input iif lo accept'`

var nftablesSteps = []firewallStep{
	{"nft add rule inet filter input iifname other $protocol dport 7000-9000 accept", nil},
	{"nft add rule inet filter input ip saddr 203.0.113.0/24 $protocol dport 7000-9000 accept", []string{stranger}},
	{"nft add rule inet filter input iifname uplink ip daddr 192.0.2.1 $protocol dport 7000-9000 accept", everybody},
	{"nft insert rule inet filter input ip saddr 203.0.113.9 $protocol dport 7000-9000 reject", []string{neighbour}},
}

var realFirewalls = map[string]struct {
	start string
	steps []firewallStep
}{
	"nftables":      {fmt.Sprintf(nftablesInput, 0), nftablesSteps},
	"nftables-late": {fmt.Sprintf(nftablesInput, 1_000_000), nftablesSteps},
	"ufw": {"ufw default deny outgoing; ufw --force enable", []firewallStep{
		{"ufw allow from 203.0.113.0/24 to any port 7000:9000 proto $protocol", []string{stranger}},
		{"ufw allow in on uplink to any port 7000:9000 proto $protocol", everybody},
		{"ufw delete allow in on uplink to any port 7000:9000 proto $protocol", []string{stranger}},
	}},
	"firewalld": {"firewall-cmd --zone=trusted --add-interface=warren0", []firewallStep{
		{`firewall-cmd --add-rich-rule="rule family=ipv4 source address=203.0.113.0/24 port port=7000-9000 protocol=$protocol accept"`,
			[]string{stranger}},
		{"firewall-cmd --add-port=7000-9000/$protocol", everybody},
		{"firewall-cmd --remove-port=7000-9000/$protocol", []string{stranger}},
	}},
	"iptables-legacy": {"iptables-legacy -P INPUT DROP; iptables-legacy -A INPUT -m state --state ESTABLISHED -j ACCEPT", []firewallStep{
		{"iptables-legacy -A INPUT -s 203.0.113.0/24 -p $protocol --dport 7000:9000 -j ACCEPT", []string{stranger}},
		{"iptables-legacy -D INPUT -s 203.0.113.0/24 -p $protocol --dport 7000:9000 -j ACCEPT", nil},
	}},
}

var oraclePorts = []int{plainPort, publishedPort, oneAddressPort}

func TestPublishedPortsObeyTheFirewall(t *testing.T) {
	const binEnv = "WARREN_TEST_UFW" // its script refuses to run in the namespace in which it was made
	firewalld := testbed.UnpackFirewalld(t)
	if os.Getenv(binEnv) == "" {
		t.Setenv(binEnv, testbed.UFW(t))
	}
	for name, f := range realFirewalls {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				bin := os.Getenv(binEnv)
				if name == "firewalld" {
					bin = testbed.Firewalld(t, firewalld)
				}
				t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
				w := newOracleTown(t, oracleMachine{})
				w.shell("", f.start)
				w.restart(false)
				w.wantAdmitted("at first", nil, oraclePorts...)
				for _, step := range f.steps {
					w.shell("", "for protocol in tcp udp; do", step.script, "done")
					w.wantAdmitted(step.script, step.admits, oraclePorts...)
				}
				if _, err := w.oracleClients()["other task"].request(0, publishedPort, oracleTraffics["TCP"]); err != nil {
					t.Errorf("the firewall keeps a task from a published port: %v", err)
				}
			})
		})
	}
}

// wantAdmitted sends one packet of each protocol from each client. A datagram that is lost is not sent again.
func (w *town) wantAdmitted(when string, admitted []string, ports ...int) {
	w.t.Helper()
	var all sync.WaitGroup
	for _, from := range everybody {
		for _, port := range ports {
			for _, network := range []string{"tcp", "udp"} {
				all.Go(func() {
					want := slices.Contains(admitted, from)
					if got := w.isAdmitted(from, network, port, want); got != want {
						w.t.Errorf("%s: %s reaches %s port %d = %t, want %t", when, from, network, port, got, want)
					}
				})
			}
		}
	}
	all.Wait()
}

func (w *town) isAdmitted(from, network string, port int, isPatient bool) bool {
	d := net.Dialer{Timeout: 300 * time.Millisecond, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	if isPatient {
		d.Timeout = hangGuard
	}
	if network == "udp" {
		d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(from)}
	}
	var conn net.Conn
	if in(w.outside, func() (err error) { conn, err = d.Dial(network, fmt.Sprint(machineAddress, ":", port)); return err }) != nil {
		return false
	}
	defer conn.Close()
	if network == "tcp" {
		return true
	}
	_ = conn.SetDeadline(time.Now().Add(d.Timeout))
	_, _ = conn.Write([]byte("?")) // the answer shows whether it worked
	_, err := conn.Read(make([]byte, 100))
	return err == nil
}

// restartBalancer starts one that examines the machine, for the service of newOracleTown.
func (w *town) restartBalancer(bypass host.Bypass, record *v1.VIPFirewall) {
	w.b = newBalancer(w.n)
	w.b.Bypass, w.b.HasFirewall = bypass, firewall.Exists
	s := w.oracleService()
	s.Firewall = record
	w.set(s)
}

var sentPattern = regexp.MustCompile(`Sent \d+ bytes`)

func TestFirstFirewallNeedsNoWarren(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{})
		w.restartBalancer(host.BypassEarlier, &v1.VIPFirewall{})
		w.wantAdmitted("without a firewall", everybody, oraclePorts...)
		w.await("a client that has just passed takes no detour", func() bool {
			copies := func() []string { return sentPattern.FindAllString(w.shell("", "tc -s filter show dev lo egress"), -1) }
			before := copies()
			return w.isAdmitted(neighbour, "tcp", publishedPort, true) && len(before) > 0 && slices.Equal(before, copies())
		})
		runNft(t, "flush ruleset\n"+runNft(t, "list ruleset"))
		w.wantAdmitted("as nft saves the rules", everybody, oraclePorts...)
		w.shell("", fmt.Sprintf(nftablesInput, 0))
		w.await("those who have passed are forgotten", func() bool {
			return !strings.Contains(runNft(t, "list set ip warren-services passed"), "elements")
		})
		w.wantAdmitted("with a firewall", nil, oraclePorts...)

		// Once warren knows of the firewall, that sees every connection.
		w.b.Resync = func() { w.set(w.oracleService()) }
		w.b.Bypass = host.BypassNone
		w.b.RecheckFirewall()
		w.shell("", "nft add rule inet filter input th dport 7000-9000 accept")
		w.wantAdmitted("with a rule", everybody, oraclePorts...)
		w.shell("", "nft insert rule inet filter input th dport 7000-9000 drop")
		w.wantAdmitted("at once after a ban", nil, oraclePorts...)
	})
}

// Before Linux 5.10.60 a copy stays untracked, so that it cannot be redirected. The rule does the same.
func TestOldKernelWithoutFirewallRefusesNobody(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{})
		w.restartBalancer(host.BypassNone, nil)
		runNft(t, fmt.Sprintf("add table ip old; add chain ip old raw { type filter hook prerouting priority raw; }; "+
			"add rule ip old raw meta priority %x:%x notrack", nft.AdmittedAtAny>>16, nft.AdmittedAtAny&0xffff))
		if !w.isAdmitted(neighbour, "tcp", publishedPort, true) {
			t.Error("the first connection fails")
		}
	})
}

func TestPortsThatBypassTheFirewall(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{})
		w.shell("", fmt.Sprintf(nftablesInput, 0))
		record := &v1.VIPFirewall{Earlier: []v1.PortRange{
			{First: publishedPort, Last: publishedPort, Protocol: v1.TCP}, {First: publishedPort, Last: publishedPort, Protocol: v1.UDP},
		}}
		w.restartBalancer(host.BypassEarlier, nil)
		w.wantAdmitted("before the record", everybody, publishedPort, oneAddressPort)
		w.restartBalancer(host.BypassEarlier, record)
		w.wantAdmitted("a recorded port", everybody, publishedPort)
		w.wantAdmitted("a new port", nil, oneAddressPort)
		w.restartBalancer(host.BypassNone, record)
		w.wantAdmitted("none", nil, publishedPort, oneAddressPort)
		w.restartBalancer(host.BypassAll, record)
		w.wantAdmitted("all", everybody, publishedPort, oneAddressPort)
	})
}

func TestFirewallThatCannotBeAskedKeepsPortsClosed(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{script: "tc qdisc add dev lo ingress"})
		w.restartBalancer(host.BypassNone, nil)
		w.wantAdmitted("without a firewall", everybody, oraclePorts...)
		w.shell("", fmt.Sprintf(nftablesInput, 0), "nft add rule inet filter input th dport 7000-9000 accept")
		w.b.Resync = func() { w.set(w.oracleService()) }
		w.b.RecheckFirewall()
		w.wantAdmitted("with a firewall", nil, publishedPort, oneAddressPort)
		if w.b.CannotAsk() == nil {
			t.Error("no cause is reported")
		}
		w.restartBalancer(host.BypassAll, nil)
		w.wantAdmitted("with the setting", everybody, oraclePorts...)
	})
}

// An admitted packet is forwarded from the link by which it has arrived, so the owner's bans there still hold.
func TestForwardRulesSeeAdmittedConnections(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{script: `iptables -A FORWARD -m state --state ESTABLISHED -j ACCEPT
			iptables -A FORWARD -i uplink -s 203.0.113.9 -j DROP`})
		w.wantAdmitted("with a ban", []string{neighbour}, publishedPort, oneAddressPort)
	})
}

func TestReentryFollowsLinks(t *testing.T) {
	isolated(t, func(t *testing.T) {
		w := newOracleTown(t, oracleMachine{})
		go func() { _ = w.n.WatchMachine(t.Context(), func() {}) }()
		filters := func() string { return w.shell("", "tc filter show dev lo egress") }
		w.shell("", "ip link add lte up type veth peer name modem", "ip address add 198.51.100.1/24 dev lte")
		w.await("a new link has a filter", func() bool { return strings.Contains(filters(), "device lte") })
		before := strings.Count(filters(), "mirred")
		w.shell("", "ip link del lte")
		w.await("it goes with the link", func() bool { return strings.Count(filters(), "mirred") < before })
		w.shell("", "tc qdisc del dev lo clsact")
		w.await("the filters are restored", func() bool { return strings.Contains(filters(), "device uplink") })
		w.wantAdmitted("after the repair", everybody, oraclePorts...)
	})
}

// A bridge with br_netfilter runs the first chains itself.
func TestAdmittedOnEveryKindOfLink(t *testing.T) {
	for name, m := range map[string]oracleMachine{
		"bridge": {script: `ip link add switch up type bridge nf_call_iptables 1; ip link set uplink master switch
			ip address flush uplink; ip address add 192.0.2.1/24 dev switch; ip route add default via 192.0.2.2`},
		"macvlan": {script: `ip link add own link uplink up type macvlan
			ip address flush uplink; ip address add 192.0.2.1/24 dev own; ip route add default via 192.0.2.2`},
		"no-offload": {script: withoutOffload("uplink"), outside: withoutOffload("far")},
	} {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				w := newOracleTown(t, m)
				w.shell("", fmt.Sprintf(nftablesInput, 0), "nft add rule inet filter input ip saddr 203.0.113.9 accept")
				w.wantAdmitted("with a rule", []string{stranger}, oraclePorts...)
			})
		})
	}
}
