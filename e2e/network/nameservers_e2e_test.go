//go:build e2e

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// The other DNS servers of these tests know one name.
const printerName, printerAddress = "printer.example.", "192.0.2.9"

// resolver is a machine with a task that looks up its own service.
type resolver struct {
	*harness.Node
	netns, server, vip string
}

func newResolver(m *harness.Node) resolver {
	m.StartCluster()
	m.ImportImage(m)
	m.Apply(`apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: warren.io/hello:1, ports: [{port: 80, targetPort: 8080}]}
`)
	task := m.AwaitTasks(1)[0]
	bridge := strings.TrimSuffix(harness.Item[v1.Node](m, "nodes", m.Name).Status.Subnet, "0/24") + "1"
	r := resolver{m, filepath.Join(m.RunDir, "netns", task.Metadata.Name), bridge, awaitVIP(m, "web", 1)}
	m.Await("the task finds web", func() bool { return lookup(m.Cluster, task, "web.warren") == r.vip })
	return r
}

// resolves returns nil if a server has an address for a name, by UDP and by TCP.
func resolves(m *harness.Node, netns, server, name, address string) error {
	for _, network := range []string{"udp4", "tcp4"} {
		conn, err := dial(netns)(m.T.Context(), network, server+":53")
		if err != nil {
			return err
		}
		client := dns.Client{Timeout: 20 * time.Second}
		r, _, err := client.ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeA), &dns.Conn{Conn: conn})
		conn.Close()
		if err != nil || len(r.Answer) != 1 || dns.Field(r.Answer[0], 1) != address {
			return fmt.Errorf("%s by %s: %v %v", name, network, err, r)
		}
	}
	return nil
}

func (r resolver) findWeb() error { return resolves(r.Node, r.netns, r.server, "web.warren.", r.vip) }

func (r resolver) check(when string) {
	r.T.Helper()
	if err := r.findWeb(); err != nil {
		r.T.Fatalf("%s: %v", when, err)
	}
}

// isPort53Free binds the port at all addresses as a Go program does, such as AdGuard Home.
func (r resolver) isPort53Free() bool {
	closed := func(c io.Closer, err error) error {
		if err != nil {
			return err
		}
		return c.Close()
	}
	return r.Do(func() error {
		return errors.Join(closed(net.ListenPacket("udp", ":53")), closed(net.Listen("tcp", ":53")))
	}) == nil
}

// TestOtherNameServers runs DNS servers at all addresses of a node: on the machine, and as tasks.
func TestOtherNameServers(t *testing.T) {
	harness.Local(t, "../../hack/fixtures/name-servers").Must()
	root, _ := filepath.Abs("../../.build/name-servers")
	c := harness.New(t)
	m, pc := c.Add("m"), c.AddOutsider("pc")
	awaitAnswer := func(who, name, address string) {
		t.Helper()
		c.Await(who+" answers the LAN for "+name, func() bool {
			return resolves(m, pc.NetNS, m.Address.Addr().String(), name, address) == nil
		})
	}
	start := func(program string, args ...string) (stop func()) {
		cmd := m.Program(filepath.Join(root, "usr/sbin", program), args...)
		cmd.Env = append(cmd.Env, "LD_LIBRARY_PATH="+root+"/libraries")
		server := harness.Begin(t, cmd)
		awaitAnswer(program, printerName, printerAddress)
		return func() { server.Stop(os.Kill) }
	}
	record := "--address=/printer.example/" + printerAddress
	stop := start("dnsmasq", "-d", "--conf-file=/dev/null", "--no-resolv", record)
	r := newResolver(m)
	r.check("after dnsmasq")
	if err := resolves(m, m.NetNS, r.server, "web.warren.", r.vip); err != nil {
		t.Errorf("from the machine: %v", err)
	}
	awaitAnswer("dnsmasq", printerName, printerAddress)
	if out := m.Try("node", "check", "m").Out; strings.Contains(out, "port 53") {
		t.Errorf("node check:\n%s", out)
	}
	stop()
	c.Await("port 53 is free", r.isPort53Free)

	// This takes the address of the bridge, too, as BIND does.
	stop = start("dnsmasq", "-d", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces", record)
	r.check("beside a server at each address")
	stop()

	config := filepath.Join(t.TempDir(), "unbound.conf")
	os.WriteFile(config, fmt.Appendf(nil, `server: interface: 0.0.0.0 access-control: 0.0.0.0/0 allow
		username: "" chroot: "" directory: "" pidfile: "" use-syslog: no module-config: iterator
		local-zone: . static local-data: "%s A %s"`, printerName, printerAddress), 0o600)
	stop = start("unbound", "-d", "-c", config)
	r.check("beside unbound")
	stop()

	m.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [HostNetwork]}\n")
	m.Ctl("image", "import", root+"/image.tar")
	for _, how := range []string{"network_mode: host", `ports: ["53:53", "53:53/udp"]`} {
		m.Apply(fmt.Sprintf(`name: lan
services:
  dns: {image: "warren.io/dnsmasq:1", command: [/dnsmasq, -d, %q], %s}
`, record, how))
		awaitAnswer(how, printerName, printerAddress)
		awaitAnswer(how, "web.warren.", r.vip) // it forwards to the servers in its resolv.conf
		r.check("beside a task with " + how)
		m.Ctl("delete", "service/lan-dns")
		m.AwaitTasks(1)
	}
}

// TestVirtualIPOfNameServer asks a server that has the address of the node's own one, from both nodes.
func TestVirtualIPOfNameServer(t *testing.T) {
	harness.Local(t, "../../hack/fixtures/name-servers").Must()
	c := harness.New(t)
	m := c.Start("m", "a")[0]
	m.Ctl("image", "import", "../../.build/name-servers/image.tar")
	m.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [HostNetwork]}\n")
	m.Apply(`apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: warren.io/hello:1, mode: Global}
`)
	clients := m.AwaitTasks(2)
	m.Apply(`apiVersion: warren.io/v1
kind: Service
metadata: {name: dns}
spec:
  image: warren.io/dnsmasq:1
  command: [/dnsmasq, -d, --no-resolv, --address=/printer.warren/` + printerAddress + `]
  hostNetwork: true
  ports: [{port: 53}, {port: 53, protocol: UDP}]
`)
	vip := awaitVIP(m, "dns", 1)
	for _, task := range clients {
		for _, from := range []string{netNS(c, task), c.Named(task.Spec.Node).NetNS} {
			c.Await("dnsmasq answers "+from, func() bool {
				return resolves(m, from, vip, "printer.warren.", printerAddress) == nil
			})
		}
	}
}

// TestNamesUnderFirewalls checks that tasks resolve services whatever becomes of the rules, or else that why tells.
func TestNamesUnderFirewalls(t *testing.T) {
	r := newResolver(harness.New(t).Add("m"))
	r.Run(`table ip own { chain early { type nat hook prerouting priority -150; udp dport 53 redirect to 5353; }; }`, "nft", "-f", "-").Must()
	awaitWhy(r.Node, "service/web", "cannot resolve the names of services: a firewall")
	r.Run("delete table ip own", "nft", "-f", "-").Must()
	awaitWhy(r.Node, "service/web", "is healthy")

	r.KillWarren()
	r.check("without warren")
	r.Run("flush ruleset", "nft", "-f", "-").Must()
	r.check("after a flush")
	r.Run(`table inet own {
		chain in {
			type filter hook input priority 0; policy drop
			iifname warren0 meta l4proto { tcp, udp } th dport 53 accept
		}
		chain out { type filter hook output priority 0; policy drop; ct state established accept; }
	}`, "nft", "-f", "-").Must()
	r.check("where only port 53 is open")
}
