//go:build e2e

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/network/netif"
)

const shopProject = `name: shop
services:
  app: {image: "warren.io/hello:1", deploy: {mode: global}}
  client: {image: "warren.io/hello:1", deploy: {mode: global}}
  stranger: {image: "warren.io/hello:1", deploy: {mode: global}, networks: [other]}
networks: {other: {}}
`

// TestComposeReach checks names and published ports of Compose services, on two nodes of this release and a
// worker of the last one.
func TestComposeReach(t *testing.T) {
	c := harness.New(t)
	m, old := c.Start("m", "a")[0], c.Add("old")
	old.BinDir = harness.LastRelease(t)
	old.Join(m)
	m.AwaitNodes(v1.NodeReady, "old")
	old.ImportImage(m)
	outside, err := c.Network.AddHost("out")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte(shopProject), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Run("", old.Binary("warrenctl"), "apply", "-f", file).Must()
	tasks := m.AwaitTasks(9)
	m.Ctl("apply", "-f", file, "--wait")
	if now := m.AwaitTasks(9); !slices.EqualFunc(tasks, now, func(a, b v1.Task) bool { return a.Metadata.Name == b.Metadata.Name }) {
		t.Error("applying a project of the last release again has replaced tasks")
	}
	testAllPorts(c, m, tasks[:3], tasks[3:6], tasks[6:])
	testNodePorts(c, m, outside)
	testForwarders(c, m, outside)
	testKubernetesNames(c, m)
}

const statefulService = `apiVersion: warren.io/v1
kind: Service
metadata: {name: prod-db}
spec:
  image: warren.io/hello:1
  replicas: 2
  hostname: db
  hostnameOrdinal: true
  aliases: [sql.prod]
  taskAliases: [peers.prod]
  dns: {searches: [prod.warren]}
  ports: [{port: 80, targetPort: 8080}]
`

func testKubernetesNames(c *harness.Cluster, m *harness.Node) {
	m.Apply(statefulService, "--wait")
	v := vipOf(m, "prod-db", func(v *v1.VIPSpec) bool { return len(v.Backends) == 2 })
	first, second, from := v.Backends[0].Address, v.Backends[1].Address, taskOf(m, "prod-db")
	for name, want := range map[string]string{
		"db.prod.svc.cluster.local": v.Address, "sql.prod.svc": v.Address, "sql.prod.warren": v.Address,
		"peers.prod.svc.cluster.local":      min(first, second) + " " + max(first, second),
		"db-0.peers.prod.svc.cluster.local": first, "db-1.peers.prod.warren": second,
	} {
		c.Await(name+" is "+want, func() bool { return lookup(c, from, name) == want })
	}
}

func netNS(c *harness.Cluster, t v1.Task) string {
	return filepath.Join(c.Named(t.Spec.Node).RunDir, "netns", t.Metadata.Name)
}

// vipOf waits until the VIP of a service meets a condition.
func vipOf(m *harness.Node, service string, ok func(*v1.VIPSpec) bool) (spec v1.VIPSpec) {
	m.T.Helper()
	m.Await("the VIP of "+service+" is complete", func() bool {
		return slices.ContainsFunc(harness.Items[v1.VIP](m, "vips"), func(v v1.VIP) bool {
			spec = v.Spec
			return v.Metadata.Name == service && ok(&spec)
		})
	})
	return spec
}

// mirror makes a task answer at a port, by TCP and UDP, with its name, the port and the address of the client.
func mirror(c *harness.Cluster, task v1.Task, port int) {
	c.T.Helper()
	var stream net.Listener
	var packets net.PacketConn
	err := netif.InNamespace(netNS(c, task), func() (err error) {
		if stream, err = net.Listen("tcp4", fmt.Sprint(":", port)); err == nil {
			packets, err = net.ListenPacket("udp4", fmt.Sprint(":", port))
		}
		return err
	})
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() { stream.Close(); packets.Close() })
	answer := func(to net.Addr) []byte {
		return fmt.Appendf(nil, "%s %d %s", task.Metadata.Name, port, netip.MustParseAddrPort(to.String()).Addr())
	}
	go func() {
		for conn, err := stream.Accept(); err == nil; conn, err = stream.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			_, _ = conn.Write(answer(conn.RemoteAddr()))
			conn.Close()
		}
	}()
	go func() {
		for _, from, err := packets.ReadFrom(nil); err == nil; _, from, err = packets.ReadFrom(nil) {
			_, _ = packets.WriteTo(answer(from), from)
		}
	}()
}

// exchange sends a message from a network namespace, and returns the answer.
func exchange(c *harness.Cluster, ns, network, address, message string) (string, error) {
	conn, err := dial(ns)(c.T.Context(), network, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(3 * time.Second))
	if _, err := io.WriteString(conn, message); err != nil {
		return "", err
	}
	b := make([]byte, 200)
	n, err := conn.Read(b)
	return string(b[:n]), err
}

// awaitMirror waits until an address gives an answer that begins with want.
func awaitMirror(c *harness.Cluster, ns, network, address, want string) {
	c.T.Helper()
	c.Await(fmt.Sprintf("%s %s answers %q to %s", network, address, want, ns), func() bool {
		for range 10 { // connections are balanced
			if got, _ := exchange(c, ns, network, address, "?"); strings.HasPrefix(got+"\n", want) {
				return true
			}
		}
		return false
	})
}

func checkRefused(c *harness.Cluster, ns, address string) {
	c.T.Helper()
	if got, err := exchange(c, ns, "tcp4", address, "?"); !errors.Is(err, syscall.ECONNREFUSED) {
		c.T.Errorf("%s from %s: %q, %v; want a refusal", address, ns, got, err)
	}
}

func testAllPorts(c *harness.Cluster, m *harness.Node, apps, clients, strangers []v1.Task) {
	vip := vipOf(m, "shop-app", func(v *v1.VIPSpec) bool { return v.AllPortsAddress != "" }).AllPortsAddress
	var addresses []string
	for _, app := range apps {
		mirror(c, app, 4711)
		addresses = append(addresses, app.Status.Address)
	}
	slices.Sort(addresses)
	for i, from := range clients {
		c.Await("the name has its address", func() bool { return lookup(c, from, "app.shop.warren") == vip })
		for _, app := range apps {
			for _, network := range []string{"tcp4", "udp4"} {
				awaitMirror(c, netNS(c, from), network, vip+":4711", app.Metadata.Name+" 4711 "+from.Status.Address+"\n")
			}
		}
		const echoRequest, echoReply, ipHeader = "\x08\x00\xf7\xff\x00\x00\x00\x00", 0, 20
		if got, err := exchange(c, netNS(c, from), "ip4:icmp", vip, echoRequest); err != nil || got[ipHeader] != echoReply {
			c.T.Errorf("ping from %s: %q, %v", from.Metadata.Name, got, err)
		}
		checkRefused(c, netNS(c, from), vip+":4712")
		checkRefused(c, netNS(c, strangers[i]), vip+":4711")
		if got, err := exchange(c, netNS(c, strangers[i]), "udp4", vip+":4711", "?"); err == nil {
			c.T.Errorf("a task of another network got %q by UDP", got)
		}
		if got := lookup(c, apps[i], "app.shop.warren"); got != apps[i].Status.Address {
			c.T.Errorf("%s finds its own service at %s", apps[i].Metadata.Name, got)
		}
		awaitMirror(c, netNS(c, apps[i]), "tcp4", vip+":4711", apps[i].Metadata.Name+" ")
		awaitMirror(c, c.Named(from.Spec.Node).NetNS, "tcp4", vip+":4711", apps[i].Metadata.Name+" ")
	}
}

// taskOf waits for the ready task of a service.
func taskOf(m *harness.Node, service string) (task v1.Task) {
	m.T.Helper()
	m.Await(service+" is ready", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Task](m, "tasks"), func(t v1.Task) bool {
			task = t
			return t.Spec.Service == service && t.Status.Ready && t.Metadata.Deleted.IsZero()
		})
	})
	return task
}

func testNodePorts(c *harness.Cluster, m *harness.Node, outside *testbed.Host) {
	a, old := c.Nodes[1], c.Nodes[2]
	lan := func(x *harness.Node, port int) string { return fmt.Sprint(x.Address.Addr(), ":", port) }
	project := `name: site
services:
  admin:
    image: warren.io/hello:1
    ports: ["127.0.0.1:8001:5000", "` + lan(a, 8002) + `:5000", "5000", "10000-20000:40000-50000/udp"%s]
`
	m.Apply(fmt.Sprintf(project, ""), "--wait")
	task := taskOf(m, "site-admin")
	mirror(c, task, 5000)
	mirror(c, task, 40000)
	mirror(c, task, 50000)
	chosen := vipOf(m, "site-admin", func(v *v1.VIPSpec) bool { return len(v.NodePorts) == 4 }).NodePorts[2].HostPort
	says := func(port int) string { return fmt.Sprintf("%s %d ", task.Metadata.Name, port) }
	for _, x := range []*harness.Node{m, a} {
		awaitMirror(c, x.NetNS, "tcp4", "127.0.0.1:8001", says(5000))
		awaitMirror(c, outside.NetNS, "tcp4", lan(x, chosen), says(5000))
		awaitMirror(c, outside.NetNS, "udp4", lan(x, 10000), says(40000))
		awaitMirror(c, outside.NetNS, "udp4", lan(x, 20000), says(50000))
		checkRefused(c, x.NetNS, "127.0.0.1:8002")
	}
	awaitMirror(c, outside.NetNS, "tcp4", lan(a, 8002), says(5000))
	checkRefused(c, outside.NetNS, lan(m, 8002))
	c.Await("the released worker knows the service", func() bool {
		names, _ := os.ReadFile(filepath.Join(old.RunDir, "names.json"))
		return strings.Contains(string(names), task.Metadata.Name)
	})
	for _, x := range c.Nodes {
		checkRefused(c, outside.NetNS, lan(x, 8001))
	}
	checkRefused(c, outside.NetNS, lan(old, 8002))

	other := fmt.Sprintf("name: other\nservices: {web: {image: 'warren.io/hello:1', ports: ['%d:80']}}\n", chosen)
	if r := m.Feed(other, "apply", "-f", "-"); r.OK() || !strings.Contains(r.Stderr, "site-admin") {
		c.T.Errorf("another service names the chosen port: %v", r)
	}
	m.Apply(fmt.Sprintf(project, `, "4000"`), "--wait")
	vipOf(m, "site-admin", func(v *v1.VIPSpec) bool { return len(v.NodePorts) == 5 })
	restart(m, testbed.Warren)
	awaitMirror(c, outside.NetNS, "tcp4", lan(m, chosen), says(5000))
	m.AwaitOutput(regexp.QuoteMeta(fmt.Sprintf("5000 (%d on every node)", chosen)), "describe", "service/site-admin")
}

func testForwarders(c *harness.Cluster, m *harness.Node, outside *testbed.Host) {
	var packets net.PacketConn
	if err := outside.Do(func() (err error) { packets, err = net.ListenPacket("udp4", ":53"); return err }); err != nil {
		c.T.Fatal(err)
	}
	defer packets.Close()
	go func() {
		_ = dns.ActivateAndServe(nil, packets, dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
			answer := new(dns.Msg).SetReply(r)
			rr, _ := dns.NewRR(r.Question[0].Name + " 60 IN A 192.0.2.77")
			answer.Answer = []dns.RR{rr}
			_ = w.WriteMsg(answer)
		}))
	}()
	m.Apply(fmt.Sprintf("name: office\nservices: {till: {image: 'warren.io/hello:1', dns: %s}}\n", outside.Address.Addr()), "--wait")
	till := taskOf(m, "office-till")
	if got := lookup(c, till, "printer.test"); got != "192.0.2.77" {
		c.T.Errorf("a name that only the server in dns knows: %s", got)
	}
	vip := vipOf(m, "shop-app", func(*v1.VIPSpec) bool { return true }).AllPortsAddress
	for _, name := range []string{"app.shop.warren", "app.shop.svc.cluster.local"} {
		if got := lookup(c, till, name); got != vip {
			c.T.Errorf("%s beside a server in dns: %s, want %s", name, got, vip)
		}
	}
	m.Ctl("scale", "service/office-till", "--replicas", "0")
	vacant := vipOf(m, "office-till", func(v *v1.VIPSpec) bool { return len(v.Backends)+len(v.Unready) == 0 }).AllPortsAddress
	c.Await("a service without tasks refuses connections", func() bool {
		_, err := exchange(c, m.NetNS, "tcp4", vacant+":8080", "?")
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}
