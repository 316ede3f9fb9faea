//go:build e2e

package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/network/netif"
)

// namespaceOf returns the path of a task's network namespace.
func namespaceOf(c *harness.Cluster, t v1.Task) string {
	return filepath.Join(c.Named(t.Spec.Node).RunDir, "netns", cmp.Or(t.Spec.NetworkTask, t.Metadata.Name))
}

// connects opens a connection from a task.
func connects(c *harness.Cluster, from v1.Task, address string) error {
	ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
	defer cancel()
	conn, err := dial(namespaceOf(c, from))(ctx, "tcp4", address)
	if err == nil {
		conn.Close()
	}
	return err
}

// startOutside adds a host without warren that accepts connections and knows the name outside.example, and returns its address.
func startOutside(c *harness.Cluster) string {
	outside, err := c.Network.AddHost("out")
	if err != nil {
		c.T.Fatal(err)
	}
	address := outside.Address.Addr().String()
	var tcp net.Listener
	var udp net.PacketConn
	err = outside.Do(func() (err error) {
		if tcp, err = net.Listen("tcp4", address+":8080"); err == nil {
			udp, err = net.ListenPacket("udp4", address+":53")
		}
		return err
	})
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() { _, _ = tcp.Close(), udp.Close() })
	go func() {
		_ = dns.ActivateAndServe(nil, udp, dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
			m := new(dns.Msg).SetReply(r)
			m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: r.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(address)}}
			_ = w.WriteMsg(m)
		}))
	}()
	return address
}

// TestInternalNetwork checks that a task with only internal networks reaches its neighbours on all nodes, and nothing outside.
func TestInternalNetwork(t *testing.T) {
	c := harness.New(t)
	all := c.Start("m", "w")
	m, w := all[0], all[1]
	outside := startOutside(c)
	m.Apply("name: shop\nnetworks: {back: {internal: true}}\nservices:\n" + composeService("web", "m", "networks: [default, back], dns: "+outside) +
		composeService("db", "w", "networks: [back], dns: "+outside) +
		composeService("guest", "w", "network_mode: 'service:db', environment: {PORT: 9090}"))
	web, db := awaitOnly(m, "shop-web", "runs", nil), awaitOnly(m, "shop-db", "runs", nil)
	awaitOnly(m, "shop-guest", "runs", nil) // it must not open the way
	c.Await("db and web reach each other by name", func() bool {
		return connects(c, db, lookup(c, db, "web.shop.warren")+":8080") == nil && connects(c, web, lookup(c, web, "db.shop.warren")+":8080") == nil
	})
	c.Await("web has a way out", func() bool {
		return connects(c, web, outside+":8080") == nil && lookup(c, web, "outside.example") == outside
	})
	if err := connects(c, db, outside+":8080"); !errors.Is(err, syscall.ENETUNREACH) {
		t.Errorf("db connects to the outside: %v", err)
	}
	if got := lookup(c, db, "outside.example"); got != "SERVFAIL" {
		t.Errorf("db asks for a name outside: %s", got)
	}

	// A task with NET_ADMIN can set a default route. The rule holds all the same, and returns after a reload of the firewall.
	gateway := db.Status.Address[:strings.LastIndexByte(db.Status.Address, '.')] + ".1"
	if err := netif.InNamespace(namespaceOf(c, db), func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(gateway)}) }); err != nil {
		t.Fatal(err)
	}
	if connects(c, db, outside+":8080") == nil {
		t.Error("db gets out with a default route")
	}
	w.Run("", "nft", "flush", "ruleset").Must()
	c.Await("the rules are back", func() bool {
		var tables []*nftables.Table
		err := w.Do(func() (err error) { tables, err = new(nftables.Conn).ListTables(); return err })
		has := func(name string) bool {
			return slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == name })
		}
		return err == nil && has("warren-internal") && has("warren")
	})
	if connects(c, db, outside+":8080") == nil {
		t.Error("db gets out after a reload of the firewall")
	}
}

// keepsSettings checks that the restart of a task leaves alone what others have set up in the namespace that it shares.
func keepsSettings(t *testing.T, m *harness.Node, task v1.Task) {
	t.Helper()
	inside, err := netif.NamespaceHandle(fmt.Sprintf("/proc/%d/ns/net", task.Status.PID))
	if err != nil {
		t.Fatal(err)
	}
	defer inside.Close()
	link, err := inside.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	address, _ := netlink.ParseAddr("192.0.2.77/32")
	if err := errors.Join(inside.AddrAdd(link, address), syscall.Kill(task.Status.PID, syscall.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	awaitOnly(m, task.Spec.Service, "restarts", func(now v1.Task) bool { return now.Status.Restarts > task.Status.Restarts })
	if err := inside.AddrDel(link, address); err != nil {
		t.Errorf("the restart of %s has removed an address: %v", task.Metadata.Name, err)
	}
}

// TestSharedNetwork checks that a task stays in the network namespace of another service while that restarts, is updated and moves.
func TestSharedNetwork(t *testing.T) {
	c := harness.New(t)
	m := c.Start("m", "w")[0]
	apply := func(node, version, more string) {
		placed := "deploy: {placement: {constraints: [node.name == " + node + "]}}, "
		if node == "" {
			placed = ""
		}
		m.Apply("name: home\nvolumes: {data: {}}\nservices:\n  vpn: {image: 'warren.io/hello:1', restart: always, " + placed +
			"ports: ['9000:9090'], environment: {V: " + version + "}}\n" +
			"  app: {image: 'warren.io/hello:1', restart: always, network_mode: 'service:vpn', environment: {PORT: 9090}" + more + "}\n")
	}
	together := func(when string, ok func(vpn v1.Task) bool) (vpn, app v1.Task) {
		vpn = awaitOnly(m, "home-vpn", when, ok)
		app = awaitOnly(m, "home-app", "follows it: "+when, func(t v1.Task) bool { return t.Spec.NetworkTask == vpn.Metadata.Name })
		a, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", vpn.Status.PID))
		b, err2 := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", app.Status.PID))
		if a != b || err != nil || err2 != nil || vpn.Spec.Node != app.Spec.Node {
			t.Fatalf("%s: vpn is in %s on %s, app in %s on %s; %v %v", when, a, vpn.Spec.Node, b, app.Spec.Node, err, err2)
		}
		c.Await(when+": app answers at the port that vpn publishes", func() bool {
			got := answers(c, m.NetNS, "127.0.0.1:9000")
			return len(got) == 1 && got[0] == app.Metadata.Name
		})
		return vpn, app
	}
	apply("m", "1", "")
	first, app := together("runs", nil)

	restart(m, testbed.Warren)
	if err := syscall.Kill(first.Status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if _, now := together("restarts", func(t v1.Task) bool { return t.Status.Restarts > 0 }); now.Status.PID != app.Status.PID {
		t.Error("a restart of vpn has restarted app")
	}
	keepsSettings(t, m, app)
	apply("m", "2", "")
	together("is updated", func(t v1.Task) bool { return t.Metadata.Name != first.Metadata.Name })
	apply("w", "2", "")
	moved, _ := together("moves", func(t v1.Task) bool { return t.Spec.Node == "w" })

	apply("w", "2", ", volumes: ['data:/data']")
	awaitOnly(m, "home-app", "has its volume", func(t v1.Task) bool { return len(t.Spec.Mounts) > 0 })
	m.Ctl("node", "cordon", "w")
	apply("", "3", ", volumes: ['data:/data']")
	m.Await("the successor of vpn waits for w", func() bool {
		return slices.ContainsFunc(tasksOf(m, "home-vpn"), func(t v1.Task) bool { return len(t.Status.Pending) > 0 })
	})
	m.Ctl("node", "uncordon", "w")
	if now, _ := together("is updated anywhere", func(t v1.Task) bool { return t.Metadata.Name != moved.Metadata.Name }); now.Spec.Node != "w" {
		t.Errorf("vpn has left the data of app for %s", now.Spec.Node)
	}
	m.Ctl("delete", "service/home-vpn")
	c.Await("app stops without its network", func() bool { return len(tasksOf(m, "home-app")) == 0 })
}

// TestWorkerKnowsEnough checks optional dependencies and missing host paths on a worker, which sees only a part of each service.
func TestWorkerKnowsEnough(t *testing.T) {
	c := harness.New(t)
	m, w, dir := c.Start("m")[0], c.Add("w"), t.TempDir()
	w.Flags = []string{"--allow-host-path", dir}
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	w.ImportImage(m)
	m.Apply("name: p\nservices:\n" + composeService("seed", "m", `command: [-exit, "1"], restart: "no"`) +
		"  idle: {image: 'warren.io/hello:1', deploy: {replicas: 0}}\n" +
		composeService("app", "w", "volumes: ['"+dir+"/new:/data'], depends_on: {seed: {condition: service_completed_successfully, "+
			"required: false}, idle: {condition: service_started, required: false}}"))
	awaitOnly(m, "p-app", "runs", nil)
	if _, err := os.Stat(dir + "/new"); err != nil {
		t.Error(err)
	}
}
