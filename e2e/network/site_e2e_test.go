//go:build e2e

package network

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// site is a gateway with a strict rp_filter and dnsmasq, and the machines around it:
//
//	eth0   the office, and a second node
//	field  a PLC, which is also a camera
//	lte    a client on the internet, which a rule by source address leads back to
//	vpn    a server of the company, in a table of its own as with Tailscale
type site struct {
	*harness.Cluster
	gateway, office, vpn *harness.Node
	firewall             string            // the owner's script
	clients              map[string]string // network namespaces
	targets              map[string]string // addresses with ports
	before               []string          // the cells of the matrix that were open without Warren
}

const (
	// ownRules forbid Modbus to all but the gateway, and one published port to the office.
	ownRules = `nft flush ruleset
iptables -A INPUT -i eth0 -p tcp --dport 23 -j DROP
iptables -N DOCKER-USER
iptables -A FORWARD -j DOCKER-USER
iptables -A DOCKER-USER -p tcp --dport 502 -j DROP
iptables -A FORWARD -i eth0 -p tcp -m conntrack --ctorigdstport 8004 -j DROP
`
	// routerRules are as with Docker and a subnet router, and forward a port to the camera.
	routerRules = ownRules + `iptables -P FORWARD DROP
iptables -A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
iptables -A FORWARD -i vpn -o field -j ACCEPT
iptables -t nat -A PREROUTING -i eth0 -p tcp --dport 8003 -j DNAT --to 192.168.7.2:554
iptables -A FORWARD -i eth0 -p tcp --dport 554 -j ACCEPT
echo 1 >/proc/sys/net/ipv4/ip_forward
`
	// exitNode leaves out the local networks, and the client on the other uplink.
	exitNode = `for lan in 198.51.100.0/24 192.168.7.0/24 192.0.2.0/24 203.0.113.0/24; do
	ip route add throw $lan table 52
done
ip route add default via 100.64.0.2 table 52
ip rule add priority 5000 table 52
`
	siteServices = `apiVersion: warren.io/v1
kind: Service
metadata: {name: shop-db}
spec:
  aliases: [db, db.example.test]
  image: warren.io/hello:1
  placement: {constraints: [node.name == gateway]}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: remote}
spec:
  image: warren.io/hello:1
  placement: {constraints: [node.name == worker]}
  ports: [{port: 8002, targetPort: 8080, publish: Cluster}]
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: warren.io/hello:1
  placement: {constraints: [node.name == gateway]}
  ports: [{port: 8000, targetPort: 8080, publish: Cluster}]
  nodePorts:
    - {hostIP: 192.168.7.1, hostPort: 8001, targetPort: 8080}
    - {hostPort: 8003, targetPort: 9} # closed, so that only the camera answers
    - {hostPort: 8004, targetPort: 8080}
  dns: {searches: [shop.warren], forwarders: [192.168.7.1]}
`
)

// newSite builds the site, and records who reaches what. The firewall has to open the routed cells.
func newSite(c *harness.Cluster, firewall string, routed ...string) *site {
	s := &site{Cluster: c, firewall: firewall}
	s.gateway, s.office, s.vpn = c.Add("gateway"), c.Add("office"), c.Add("vpn")
	plc, internet := c.Add("plc"), c.Add("internet")
	shell(s.gateway, `cd /proc/sys/net/ipv4
		echo 0 >ip_forward
		echo 0 >conf/default/rp_filter
		echo 1 >conf/all/rp_filter`)
	shell(s.office, "ip route replace default via "+s.gateway.Address.Addr().String())
	s.connect("field", plc, "192.168.7", "192.168.7.2")
	s.connect("lte", internet, "203.0.113", "192.0.2.77")
	shell(s.gateway, `ip route add default via 203.0.113.2 table 100
		ip route add throw 198.51.100.0/24 table 100
		ip route add throw 192.168.7.0/24 table 100
		ip rule add from 203.0.113.1 table 100
		ip rule add priority 5210 fwmark 0x80000/0xff0000 table main
		ip rule add priority 5230 fwmark 0x80000/0xff0000 table default
		ip rule add priority 5250 fwmark 0x80000/0xff0000 unreachable`)
	s.connectVPN()
	s.reloadFirewall()
	s.startDnsmasq()

	s.clients, s.targets = map[string]string{}, s.machineTargets()
	for _, m := range c.Nodes {
		s.clients[m.Name] = m.NetNS
		acceptAt(m, ":22")
	}
	acceptAt(s.gateway, ":23")
	acceptAt(plc, ":502")
	acceptAt(plc, ":554")
	s.before = s.awaitOpen("before Warren", slices.Concat(routed,
		pairs(append(neighbours, "gateway"), "ssh", "ssh on lte", "dnsmasq"),
		pairs([]string{"gateway"}, neighbours...),
		pairs([]string{"gateway", "plc", "vpn"}, "console"),
		pairs([]string{"gateway", "plc"}, "modbus"),
		pairs([]string{"internet"}, "ssh on lte")))
	if slices.Contains(s.before, "office > plc") || slices.Contains(s.before, "office > console") {
		c.T.Fatalf("too much is open before Warren: %q", s.before)
	}
	return s
}

func (s *site) machineTargets() map[string]string {
	own := s.gateway.Address.Addr().String()
	return map[string]string{
		"office": s.office.Address.Addr().String() + ":22", "plc": "192.168.7.2:22", "vpn": "10.9.0.7:22",
		"ssh": own + ":22", "ssh on lte": "203.0.113.1:22", "console": own + ":23", "dnsmasq": own + ":53",
		"modbus": "192.168.7.2:502", "camera": own + ":8003",
	}
}

// connect moves a machine behind a link of the gateway. The network is given by its first three bytes.
func (s *site) connect(link string, m *harness.Node, network, source string) {
	shell(s.gateway, fmt.Sprintf(`ip link add %[1]s up type veth peer far netns %[2]s
		ip address add %[3]s.1/24 dev %[1]s`, link, m.NetNS, network))
	shell(m, fmt.Sprintf(`ip address flush eth0
		ip link set far up
		echo 2 >/proc/sys/net/ipv4/conf/far/arp_announce
		ip address add %[1]s.2/24 dev far
		ip address replace %[2]s dev lo
		ip route add %[1]s.1 dev far src %[2]s
		ip route replace default via %[1]s.1 src %[2]s`, network, source))
}

func (s *site) connectVPN() {
	s.connect("vpn", s.vpn, "100.64.0", "10.9.0.7")
	shell(s.gateway, "ip route add 10.0.0.0/8 via 100.64.0.2 table 52; ip rule add priority 5270 table 52")
}

func (s *site) reloadFirewall() { shell(s.gateway, s.firewall) }

func (s *site) startDnsmasq() {
	harness.Local(s.T, "../../hack/fixtures/name-servers").Must()
	root, _ := filepath.Abs("../../.build/name-servers")
	cmd := s.gateway.Program(root+"/usr/sbin/dnsmasq", "-d", "--conf-file=/dev/null", "--no-resolv",
		"--address=/#/"+printerAddress) // every name, like a captive portal
	cmd.Env = append(cmd.Env, "LD_LIBRARY_PATH="+root+"/libraries")
	harness.Begin(s.T, cmd)
}

// acceptAt accepts connections until the test ends.
func acceptAt(m *harness.Node, address string) {
	l := m.Listen(address)
	m.T.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
}

// startWarren makes the gateway a manager, with networks that the VPN has a route to.
func (s *site) startWarren() {
	m, worker := s.gateway, s.Add("worker")
	m.StartManager("--task-network", "10.0.0.0/16", "--service-network", "10.1.0.0/16")
	m.AwaitNodes(v1.NodeReady, m.Name)
	worker.Join(m)
	m.AwaitNodes(v1.NodeReady, m.Name, worker.Name)
	m.ImportImage(m)
	worker.ImportImage(m)
	m.Apply(siteServices)
	tasks := m.AwaitTasks(3)
	remote, db, web := tasks[0], tasks[1], tasks[2]
	s.clients["task"] = filepath.Join(m.RunDir, "netns", web.Metadata.Name)
	own := m.Address.Addr().String()
	maps.Copy(s.targets, map[string]string{
		"published port": own + ":8000", "published port on lte": "203.0.113.1:8000",
		"remote port": own + ":8002", "remote port on lte": "203.0.113.1:8002",
		"port of the field": "192.168.7.1:8001",
		"task":              db.Status.Address + ":8080",
		"remote task":       remote.Status.Address + ":8080",
		"virtual IP":        awaitVIP(m, "shop-db", 1) + ":80",
		"names of tasks":    "10.0.1.1:53",
		"restricted port":   own + ":8004",
	})
}

// startSensor adds a Compose service that is only on a macvlan network.
func (s *site) startSensor() {
	m := s.gateway
	m.Ctl("cluster", "set", "allow=HostNetwork")
	m.Apply(`name: field
networks:
  field: {name: default, driver: macvlan, driver_opts: {parent: field}, ipam: {config: [{subnet: 192.168.7.0/24}]}}
services:
  sensor:
    image: warren.io/hello:1
    ports: ["8086:8080"]
    networks: {field: {ipv4_address: 192.168.7.65}}
    deploy: {placement: {constraints: [node.name == gateway]}}
`)
	s.clients["sensor"] = filepath.Join(m.RunDir, "netns", m.AwaitTasks(4)[0].Metadata.Name)
	s.targets["sensor"], s.targets["port of the sensor"] = "192.168.7.65:8080", m.Address.Addr().String()+":8086"
}

// warren runs a command that ends the gateway's node.
func (s *site) warren(args ...string) {
	s.T.Helper()
	s.gateway.Warren(args...).Must()
	s.gateway.AwaitExit()
}

// settings returns what a reset has to restore.
func (s *site) settings() string {
	return shell(s.gateway, "ip rule; iptables -S; nft list tables; grep -r . /proc/sys/net/ipv4/conf | sort")
}

// probe returns the cells of the matrix that are open.
func (s *site) probe() (open []string) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for client, namespace := range s.clients {
		for target, address := range s.targets {
			all.Go(func() {
				if s.reaches(namespace, target, address) {
					mu.Lock()
					defer mu.Unlock()
					open = append(open, cell(client, target))
				}
			})
		}
	}
	all.Wait()
	slices.Sort(open)
	return open
}

func (s *site) reaches(namespace, target, address string) bool {
	ctx, cancel := context.WithTimeout(s.T.Context(), 900*time.Millisecond)
	defer cancel()
	isDNS := strings.HasSuffix(address, ":53")
	network := "tcp4"
	if isDNS {
		network = "udp4"
	}
	conn, err := dial(namespace)(ctx, network, address)
	if err != nil {
		return false
	}
	defer conn.Close()
	if !isDNS {
		return true
	}
	names := []string{"db.warren."}
	if target == "dnsmasq" {
		names = []string{printerName}
	} else if namespace == s.clients["task"] {
		names = append(names, "db.example.test.", "tasks.db.", "db.shop.")
	}
	for _, name := range names {
		query := new(dns.Msg).SetQuestion(name, dns.TypeA)
		reply, _, err := new(dns.Client).ExchangeWithConnContext(ctx, query, &dns.Conn{Conn: conn})
		if err != nil || len(reply.Answer) == 0 {
			return false
		}
		isFromDnsmasq := strings.HasSuffix(reply.Answer[0].String(), printerAddress)
		if isFromDnsmasq != (target == "dnsmasq") {
			return false
		}
	}
	return true
}
