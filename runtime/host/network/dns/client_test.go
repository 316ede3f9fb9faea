package dns

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// addressesIn returns the sorted addresses of an answer, "none" for a name without any, and "unknown" for one that is not ours.
func addressesIn(m *dns.Msg) string {
	if m == nil || m.Rcode != dns.RcodeSuccess {
		return "unknown"
	}
	var all []string
	for _, rr := range m.Answer {
		all = append(all, rr.(*dns.A).A.String())
	}
	if slices.Sort(all); len(all) == 0 {
		return "none"
	}
	return strings.Join(all, " ")
}

func TestNamesOfNamespaces(t *testing.T) {
	table := newTable([]host.Service{
		{Name: "db", VIPSpec: v1.VIPSpec{Address: "10.1.0.1", HostnamePrefix: "db", Aliases: []string{"sql"}, TaskAliases: []string{"peers"},
			Backends: []v1.Backend{backend("db-1-1", 1, "10.0.1.2"), backend("db-2-2", 2, "10.0.1.3")}}},
		{Name: "prod-db", VIPSpec: v1.VIPSpec{Address: "10.1.0.2", HostnamePrefix: "db", Aliases: []string{"sql.prod"},
			TaskAliases: []string{"peers.prod"}, Backends: []v1.Backend{backend("prod-db-1-1", 1, "10.0.2.2")}}},
		{Name: "etcd", VIPSpec: v1.VIPSpec{HostnamePrefix: "etcd", Backends: []v1.Backend{backend("etcd-1-1", 1, "10.0.3.2")},
			Peers: []v1.Backend{backend("etcd-1-1", 1, "10.0.3.2"), backend("etcd-2-2", 2, "10.0.3.3")}}},
		{Name: "shop-app", VIPSpec: v1.VIPSpec{Address: "10.1.0.3", AllPortsAddress: "10.1.0.3", Aliases: []string{"api"}}},
	}, someNetworks)
	taskOf := func(service, domain string) client {
		return client{netip.MustParseAddr("10.0.9.9"), func() host.DNSClient { return host.DNSClient{Service: service, Domain: domain} }}
	}
	prod, app := taskOf("prod-db", "prod.warren"), taskOf("shop-app", "shop.warren")
	staging := client{prod.addr, func() host.DNSClient { return host.DNSClient{Domain: "staging.warren", OnlyDomain: true} }}
	onlyProd := client{prod.addr, func() host.DNSClient { return host.DNSClient{Domain: "prod.warren", OnlyDomain: true} }}
	for _, c := range []struct {
		from       client
		name, want string
	}{
		{machine, "db.default.svc.cluster.local", "10.1.0.1"},
		{machine, "sql.default.svc", "10.1.0.1"},
		{machine, "db.default", "10.1.0.1"},
		{machine, "peers.warren", "10.0.1.2 10.0.1.3"},
		{machine, "peers.default.svc.cluster.local", "10.0.1.2 10.0.1.3"},
		{machine, "db-1.db", "10.0.1.3"},
		{machine, "db-0.peers.default.svc.cluster.local", "10.0.1.2"},
		{machine, "DB.prod.svc.cluster.local", "10.1.0.2"},
		{machine, "sql.prod", "10.1.0.2"},
		{machine, "peers.prod.svc", "10.0.2.2"},
		{machine, "db-0.peers.prod.svc.cluster.local", "10.0.2.2"},
		{machine, "db-1.peers.prod.svc.cluster.local", "none"},
		{machine, "prod-db-1.prod-db", "10.0.2.2"},
		{machine, "db.staging.svc.cluster.local", "unknown"},
		{machine, "other.db.prod.svc.cluster.local", "unknown"},
		{machine, "etcd-1.etcd.default.svc.cluster.local", "10.0.3.3"},
		{machine, "etcd.default.svc.cluster.local", "10.0.3.2 10.0.3.3"},
		{prod, "db-0.db", "10.0.2.2"},
		{prod, "db-0.peers", "10.0.2.2"},
		{prod, "db.default", "10.1.0.1"},
		{prod, "db.prod.warren", "10.1.0.2"},
		{prod, "example.org", "unknown"},
		{prod, "app.shop.warren", "10.1.0.3"},
		{staging, "db", "unknown"},
		{staging, "sql", "unknown"},
		{staging, "db-0.db", "unknown"},
		{staging, "tasks.db", "unknown"},
		{staging, "db.staging.warren", "unknown"},
		{staging, "db.default", "10.1.0.1"},
		{staging, "db-1.db.warren", "10.0.1.3"},
		{staging, "db-0.peers.prod", "10.0.2.2"},
		{staging, "db.prod.svc.cluster.local", "10.1.0.2"},
		{onlyProd, "db-0.db", "10.0.2.2"},
		{onlyProd, "prod-db", "10.1.0.2"},
		{app, "app.shop.warren", "10.0.9.9"},
		{app, "api.shop.warren", "10.0.9.9"},
		{app, "tasks.app", "none"},
	} {
		if m, _ := table.answer(ask(c.name, "A"), c.from); addressesIn(m) != c.want {
			t.Errorf("%s for %q: %s, want %s", c.name, c.from.task().Service, addressesIn(m), c.want)
		}
	}
}

// The servers of a task answer it and nobody else, also from the cache.
func TestForwardersOfATask(t *testing.T) {
	upstream := startOthers(t)
	p := start(t, upstream.port, "nameserver 127.0.0.1\n")
	p.set(t, someServices)
	self := netip.MustParseAddr("127.0.0.1") // from which the test asks
	for i, c := range []struct {
		forwarders []string
		says, want string
	}{
		{nil, "192.0.2.1", "192.0.2.1"},
		{[]string{"127.0.0.53"}, "192.0.2.2", "192.0.2.2"}, // stands for the task itself
		{nil, "192.0.2.3", "192.0.2.1"},
	} {
		if err := (host.DNSClient{Service: "batch", Forwarders: c.forwarders}).Write(p.RunDir, self); err != nil {
			t.Fatal(err)
		}
		upstream.says(3600, c.says)
		if got := addressesIn(p.exchange(t, "udp", "printer.test", "A")); got != c.want {
			t.Errorf("step %d: %s, want %s", i, got, c.want)
		}
		if got := addressesIn(p.exchange(t, "udp", "web.warren", "A")); got != "10.1.0.1" {
			t.Errorf("step %d: web is %s", i, got)
		}
	}
}
