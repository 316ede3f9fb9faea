//go:build e2e

package firewall

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

func TestPortForwardsAreFound(t *testing.T) {
	n := Node{Bridge: "warren0",
		Needs: host.Needs{Subnet: netip.MustParsePrefix("10.0.1.0/24"), Tasks: netip.MustParsePrefix("10.0.0.0/16")}}
	published := map[string][]v1.NodePort{
		"web":   {{HostPort: 7990, Count: 20, Protocol: v1.TCP}},
		"udp":   {{HostPort: 8000, Count: 1, Protocol: v1.UDP}},
		"local": {{HostPort: 8000, Count: 1, Protocol: v1.TCP, HostIP: "127.0.0.1"}},
	}
	const toCamera = " -p tcp --dport 8000 -j DNAT --to 192.0.2.9:80"
	const nft = "nft 'add table inet t; add chain inet t in { type nat hook prerouting priority 0; }; add rule inet t in "
	cases := map[string]string{ // the chain that the message names, by script
		nft + "fib daddr type local tcp dport 8000 dnat ip to 192.0.2.9'": "the nftables chain inet t in",
		nft + "dnat ip to tcp dport map { 8000 : 192.0.2.9 }'":            "the nftables chain inet t in",
		nft + "tcp dport 8000 redirect to 81'":                            "the nftables chain inet t in",
		nft + "tcp dport 80 redirect to 81'":                              "",
	}
	for _, program := range []string{"iptables", "iptables-legacy"} {
		add, chain := program+" -t nat -A PREROUTING ", "the "+program+" chain PREROUTING"
		cases[add+"-i eth0"+toCamera] = chain
		cases[add+"-m addrtype --dst-type LOCAL"+toCamera] = chain
		cases[add+"-m addrtype ! --dst-type LOCAL"+toCamera] = ""
		cases[add+"-d 192.0.2.5"+toCamera] = ""
	}
	for script, want := range cases {
		err := netif.InScratchNamespace(func() {
			const link = "ip link add eth0 type veth peer name veth0; ip address add 192.0.2.1/24 dev eth0; "
			if out, err := exec.Command("sh", "-ec", link+script).CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", script, err, out)
			}
			all, _, err := n.examineMachine(host.Published{All: published})
			const rest = " forwards TCP port 8000 of 192.0.2.1 elsewhere, so connections to it do not reach service web"
			var got []string
			for _, b := range all {
				got = append(got, strings.TrimSuffix(b.Message, rest))
			}
			if strings.Join(got, "; ") != want || err != nil {
				t.Errorf("%s: %q, %v; want %q", script, got, err, want)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
