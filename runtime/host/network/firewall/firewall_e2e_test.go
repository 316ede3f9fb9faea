//go:build e2e

package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	own "warren.io/warren/runtime/host/network/nftables"
)

// workstation is what many begin /etc/nftables.conf with.
const workstation = `nft -f - <<END
table inet filter {
	set friends { type ipv4_addr; flags interval; elements = { 192.168.0.0/16 }; }
	chain input {
		type filter hook input priority 0; policy drop;
		ct state vmap { established : accept, related : accept, invalid : drop }
		iif lo accept
		meta pkttype { broadcast, multicast } accept
		ip protocol icmp limit rate 5/second accept
		icmpv6 type nd-neighbor-solicit accept
		tcp dport { 22, 80-443 } accept
		ip saddr @friends tcp dport 9100 accept
		%s
	}
	chain forward { type filter hook forward priority 0; policy drop; }
}
END`

// zones has the shape of the rules of firewalld.
const zones = `nft -f - <<END
table inet firewalld {
	chain trusted { accept; }
	chain allow { tcp dport 22 accept; }
	chain public { jump allow; meta l4proto { icmp, ipv6-icmp } accept; reject with icmpx admin-prohibited; }
	chain zones { %[1]s
		iifname vmap { "eth0" : goto public }; goto public; }
	chain filter_INPUT { type filter hook input priority 10; ct state { established, related } accept; ct status dnat accept; iifname lo accept; jump zones; reject; }
	chain filter_FORWARD { type filter hook forward priority 10; ct state { established, related } accept; ct status dnat accept; %[1]s
		reject; }
}
END`

// banning begins with a rule that no remedy may overtake.
const banning = `nft 'add table ban
	add chain ban f { type filter hook forward priority 0; %s ip daddr 192.0.2.9 drop; %s }'`

// TestExamine has real programs write the rules. Warren's own rules make no difference to the result, and the remedies leave nothing blocked.
func TestExamine(t *testing.T) {
	n := Node{Bridge: "warren0", Instance: "0a1b2c3d", MeshPort: 7072, APIPort: 7070,
		Needs: host.Needs{Subnet: netip.MustParsePrefix("10.0.1.0/24"), Tasks: netip.MustParsePrefix("10.0.0.0/16"), Peers: true}}
	closed := func(program string) string {
		return strings.ReplaceAll(`X -P INPUT DROP; X -P FORWARD DROP; X -N mine; X -A INPUT -i lo -j ACCEPT; X -A INPUT -j mine
			X -A mine -m conntrack --ctstate RELATED,ESTABLISHED -m comment --comment 'not -j DROP' -j ACCEPT
			X -A mine -p tcp -m multiport --dports 22,80:443 -j ACCEPT; X -A mine ! -p udp -j LOG
			`, "X", program)
	}
	for _, c := range []struct {
		name, rules, want string
		by                string // in each message
		byHand            bool   // the remedy is no command, or none that this machine has
	}{
		{name: "none", rules: "true"},
		{name: "Docker", rules: "iptables -P FORWARD DROP"},
		{name: "nftables.conf", rules: fmt.Sprintf(workstation, ""), want: "Tasks Names API Tunnels Images Outbound", by: "the nftables chain inet filter "},
		{name: "documented ports", rules: fmt.Sprintf(workstation, "tcp dport 7070 accept; ip saddr @friends udp dport 7072-7073 accept"),
			want: "Tasks Names Images Outbound"},
		{name: "one of two ports", rules: "nft 'add table t; add chain t in { type filter hook input priority 0; }; add rule t in udp dport 7073 drop'", want: "Tunnels"},
		{name: "some addresses", rules: "nft 'add table t; add chain t in { type filter hook input priority 0; }; add rule t in ip saddr 203.0.113.0/24 drop'"},
		{name: "dormant", rules: "nft 'add table t { flags dormant; }; add chain t f { type filter hook forward priority 0; policy drop; }'"},
		{name: "IPv6", rules: "nft 'add table ip6 t; add chain ip6 t f { type filter hook forward priority 0; policy drop; }'"},
		{name: "firewalld", rules: fmt.Sprintf(zones, ""), want: "Tasks Names API Tunnels Images Outbound", by: "firewalld ", byHand: true},
		{name: "trusted zone", rules: fmt.Sprintf(zones, "ip saddr 10.0.0.0/16 goto trusted")},
		{name: "trusted links", rules: fmt.Sprintf(zones, `iifname { "warren0", "wgd-0a1b2c3d", "wgr-0a1b2c3d" } goto trusted`),
			want: "API Tunnels", by: "firewalld ", byHand: true},
		{name: "iptables", rules: closed("iptables"), want: "API Tunnels", by: "the iptables chain INPUT "},
		{name: "legacy", rules: closed("iptables-legacy"), want: "API Tunnels", by: "the iptables-legacy chain INPUT "},
		{name: "a rule against tasks", rules: "iptables -A FORWARD -i warren0 -o eth0 -j REJECT", want: "Tasks Outbound", byHand: true},
		{name: "the same with a strict policy", want: "Tasks Outbound", byHand: true,
			rules: "iptables -P FORWARD DROP; iptables -A FORWARD -i warren0 -o eth0 -j REJECT"},
		{name: "the same in legacy", want: "Tasks Outbound", byHand: true,
			rules: "iptables-legacy -P FORWARD DROP; iptables-legacy -A FORWARD -i warren0 -o eth0 -j REJECT"},
		{name: "a ban and a policy", rules: fmt.Sprintf(banning, "policy drop;", ""), want: "Tasks Outbound"},
		{name: "a ban and a last rule", rules: fmt.Sprintf(banning, "", "reject;"), want: "Tasks Outbound"},
		{name: "ufw behind a last rule", rules: "iptables -A FORWARD -j REJECT; ufw deny 53; ufw allow 80,443/tcp; ufw --force enable",
			want: "API Tunnels", by: "ufw "},
		{name: "ufw", rules: "ufw default deny outgoing; ufw allow 80,443/tcp; ufw --force enable", want: "API Tunnels Images", by: "ufw "},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := os.Getenv("PATH")
			if strings.HasPrefix(c.name, "ufw") {
				path = testbed.UFW(t) + ":" + path
			}
			shell := func(script string) {
				cmd := exec.Command("sh", "-ec", script)
				cmd.Env = append(os.Environ(), "PATH="+path)
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%s: %v\n%s", script, err, out)
				}
			}
			expect := func(when, want string) (remedies []string) {
				all, err := Examine(n)
				var got []v1.Traffic
				for _, b := range all {
					got, remedies = append(got, b.Traffic), append(remedies, b.Remedy)
					if !strings.HasPrefix(b.Message, c.by) {
						t.Errorf("%s: %q does not name %q", when, b.Message, c.by)
					}
				}
				if fmt.Sprint(slices.Compact(got)) != "["+want+"]" || err != nil {
					t.Errorf("%s: %v, want %s: %+v %v", when, got, want, all, err)
				}
				return remedies
			}
			err := netif.InScratchNamespace(func() {
				shell("ip link add eth0 type veth peer name veth0; ip address add 192.0.2.1/24 dev eth0\n" + c.rules)
				expect("before joining", c.want)
				tunnels := own.Tunnels{"wgd-" + n.Instance, "wgr-" + n.Instance}
				if err := errors.Join(own.Egress{Subnet: n.Subnet, Bridge: n.Bridge}.Apply(), own.AcceptDNS(n.Bridge), tunnels.Apply()); err != nil {
					t.Error(err)
				}
				if remedies := expect("with Warren's rules", c.want); !c.byHand {
					shell(strings.Join(remedies, "\n"))
					expect("after the remedies", "")
				}
				if strings.Contains(c.rules, "table ban") {
					shell("nft list chain ban f | grep -A 1 'hook forward' | grep 192.0.2.9")
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}
