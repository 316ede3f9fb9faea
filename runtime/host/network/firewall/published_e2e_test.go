//go:build e2e

package firewall

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// TestClosedPorts: a port counts as closed only if no client gets through, and the remedy opens all of a service.
func TestClosedPorts(t *testing.T) {
	n := Node{Bridge: "warren0", Subnet: netip.MustParsePrefix("10.0.1.0/24"), Tasks: netip.MustParsePrefix("10.0.0.0/16")}
	published := host.Published{Obeying: map[string][]v1.PortRange{"db": {
		{First: 440, Last: 450, Protocol: v1.TCP}, {First: 9100, Last: 9100, Protocol: v1.TCP},
		{First: 53, Last: 53, Protocol: v1.UDP, HostIP: "192.0.2.1"}, {First: 54, Last: 54, Protocol: v1.UDP, HostIP: "192.0.2.99"},
	}}}
	for _, c := range []struct {
		rules, want string
		exists      bool
	}{
		{rules: "true"},
		{rules: "nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }'; iptables -P FORWARD DROP"},
		{rules: fmt.Sprintf(workstation, ""), want: "to TCP ports 444 to 450, UDP port 53 of 192.0.2.1 of service db", exists: true},
		{rules: "iptables-legacy -A INPUT -p tcp --dport 9100 -j DROP", want: "INPUT drops connections to TCP port 9100 of", exists: true},
		{rules: "iptables -A OUTPUT -p udp -j DROP", want: "OUTPUT drops connections to UDP port 53 of"},
		{rules: "iptables -P OUTPUT DROP; iptables -A OUTPUT -m conntrack --ctstate NEW,ESTABLISHED -j ACCEPT", want: "OUTPUT drops"},
		{rules: "iptables -P OUTPUT DROP; iptables -A OUTPUT -m conntrack --ctstate UNTRACKED -j ACCEPT"},
		{rules: "iptables-legacy -P OUTPUT DROP; iptables-legacy -A OUTPUT -m state --state NEW -j ACCEPT", want: "OUTPUT drops"},
		{rules: "nft 'add table ip t; add chain ip t out { type filter hook output priority 0; policy drop; }; " +
			"add rule ip t out ct state new accept'", want: "out drops"},
		{rules: "ip link set eth0 name float; ip address add 192.0.2.99/32 dev float label " + netif.FloatingLabel + "a; " +
			"iptables -A INPUT -p udp --dport 54 -j DROP", want: "UDP port 54 of 192.0.2.99", exists: true},
	} {
		shell := func(script string) {
			if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", script, err, out)
			}
		}
		err := netif.InScratchNamespace(func() {
			shell("ip link add eth0 type veth peer name veth0; ip address add 192.0.2.1/24 dev eth0\n" + c.rules)
			if got := Exists(); got != c.exists {
				t.Errorf("%s: there is a firewall = %t", c.rules, got)
			}
			_, closed, err := n.examineMachine(published)
			if err != nil || (len(closed) == 0) != (c.want == "") || len(closed) > 0 && !strings.Contains(closed[0].Message, c.want) {
				t.Errorf("%s: closed = %+v, want %q: %v", c.rules, closed, c.want, err)
			}
			for _, b := range closed {
				shell(b.Remedy)
			}
			if _, closed, _ = n.examineMachine(published); len(closed) > 0 {
				t.Errorf("%s: after the remedy: %+v", c.rules, closed)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
