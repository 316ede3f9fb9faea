//go:build e2e

package network

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestSecondUplink(t *testing.T) {
	for name, source := range map[string]string{"address": "203.0.113.1", "network": "203.0.113.0/24"} {
		t.Run(name, func(t *testing.T) { isolated(t, func(t *testing.T) { testSecondUplink(newPlant(t), source) }) })
	}
}

func testSecondUplink(p *plant, source string) {
	const client = "198.51.100.7"
	t := p.t
	p.ip(p.plc, "address add "+client+" dev far")
	p.ip("", "route add default via 203.0.113.2 table 1000")
	p.ip("", "rule add from "+source+" table 1000")
	p.start()
	web := p.service(func(s *v1.VIPSpec) {
		for i := range s.Ports {
			s.Ports[i].Publish, s.Ports[i].HostPort = v1.PublishCluster, 8000
		}
	}, 1)
	p.set(web)
	check := func() {
		t.Helper()
		for _, network := range []string{"tcp4", "udp4"} {
			if seen := p.askFromField(client, network); seen != client {
				t.Errorf("over %s the task sees %s, want %s", network, seen, client)
			}
		}
		p.wantOpen("on the first uplink", "192.0.2.1:8000", true)
		p.who(p.tasks[1].NetNS, "tcp4", "203.0.113.1:8000")
		p.who("", "tcp4", "203.0.113.1:8000")
	}
	check()

	rules := func() string { return p.sh("nft -a list table ip warren; ip rule") }
	first := rules()
	p.repair()
	if again := rules(); again != first {
		t.Errorf("the same configuration has replaced\n%s\nby\n%s", first, again)
	}
	saved := filepath.Join(p.run, "nftables.conf")
	p.must(os.WriteFile(saved, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600))
	runNft(t, "-f", saved)
	check()
	p.repair()
	check()

	p.answer(host.Attachment{}, 3) // a task in the host's network
	web.Backends[0].Address = "10.0.1.1"
	p.b.Invalidate()
	p.set(web)
	p.askFromField(client, "tcp4")

	p.ip("", "rule del from "+source)
	p.repair()
	if left := rules(); strings.Contains(left, "sources-") || strings.Contains(left, "lookup 1000") {
		t.Errorf("without the owner's rule:\n%s", left)
	}
}
