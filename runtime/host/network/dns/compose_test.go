package dns

import (
	"net/netip"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestNamesOfDocker(t *testing.T) {
	composed := func(name, vip string, tasks ...v1.Backend) host.Service {
		return host.Service{Name: name, VIPSpec: v1.VIPSpec{
			Address: vip, AllPortsAddress: vip, Networks: []string{"shop-default", "net"}, Backends: tasks,
		}}
	}
	table := newTable([]host.Service{
		composed("shop-web", "10.1.0.1", backend("shop-web-1-1", 1, "10.0.1.2")),
		composed("shop-my-db", "10.1.0.2", backend("a", 1, "10.0.1.3"), backend("b", 2, "10.0.1.4")),
		composed("shop-rr", "", backend("shop-rr-1-1", 1, "10.0.1.5")),
		composed("shop-till", "10.1.0.3"),
		composed("shop-till-1", "10.1.0.4"),
		{Name: "printer", VIPSpec: v1.VIPSpec{Address: "10.1.0.5", Networks: []string{"net"}}},
	}, someNetworks)
	from := client{netip.MustParseAddr("10.0.9.9"), func() host.DNSClient { return host.DNSClient{Domain: "shop.warren"} }}
	for name, want := range map[string]string{
		"shop-web-1.shop.warren":   "10.1.0.1",
		"shop-web-1.other.warren":  "10.1.0.1",
		"shop-web-2.shop.warren":   "none",
		"shop-my_db-1.shop.warren": "10.0.1.3",
		"shop-my_db-2.shop.warren": "10.0.1.4",
		"shop-rr-1.shop.warren":    "10.0.1.5",
		"web.shop_default":         "10.1.0.1",
		"shop-web-1.shop_default":  "10.1.0.1",
		"web.shop_back":            "unknown",
		"shop-web-1.example":       "unknown",
		"printer-1.shop.warren":    "unknown",
		"shop-till-1.shop.warren":  "unknown", // the next search domain has the service of that name
	} {
		if m, _ := table.answer(ask(name, "A"), from); addressesIn(m) != want {
			t.Errorf("%s: %s, want %s", name, addressesIn(m), want)
		}
	}
}

func TestProjectsNamesGoBeforeOutsideNames(t *testing.T) {
	on := func(networks, name string, aliases ...string) host.Service {
		spec := v1.VIPSpec{Address: "10.1.0.1", Networks: strings.Fields(networks), Aliases: aliases}
		return host.Service{Name: name, VIPSpec: spec}
	}
	table := newTable([]host.Service{
		on("shop-default proxy default", "shop-app"), on("shop-default", "shop-db", "db.example.test"),
		on("shop-back", "shop-mock", "pay.example.test"), on("proxy", "edge-login", "login.example.test"),
		on("shop-eu-default default", "shop-eu-bank", "bank.example.test"), on("proxy", "shop.org"),
		on("", "prod-app"), on("", "prod-db"),
	}, someNetworks)
	for _, c := range []struct {
		project, name, kind string
		wins                bool
	}{
		{"shop", "DB.example.test", "A", true},
		{"shop", "db.example.test", "AAAA", true},
		{"shop", "tasks.db", "A", true},
		{"shop", "db.shop", "A", true},
		{"shop", "db.shop_default", "A", true},
		{"shop", "login.example.test", "A", true},
		{"prod", "db.prod", "A", true},
		{"prod", "db.shop", "A", false},
		{"prod", "db.example.test", "A", false},
		{"shop", "db.example.test", "TXT", false},
		{"shop", "_imap._tcp.db.example.test", "SRV", false},
		{"shop", "tasks.db.example.test", "A", false},
		{"shop", "pay.example.test", "A", false},
		{"shop", "bank.example.test", "A", false},
		{"shop", "shop.org", "A", false},
	} {
		from := client{task: func() host.DNSClient {
			return host.DNSClient{Service: c.project + "-app", Domain: c.project + ".warren"}
		}}
		if m, yields := table.answer(ask(c.name, c.kind), from); m == nil || yields == c.wins {
			t.Errorf("%+v:\n%s", c, render(m, yields))
		}
	}
}
