//go:build e2e

package network

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// These tests have no expectations of their own. One program runs on the machine and in a task. Whatever reaches the
// first has to reach the second at a published port, and peers must not be able to tell their packets apart.

const (
	plainPort      = 7000 // of the program on the machine
	taskPort       = 81
	publishedPort  = 8000
	oneAddressPort = 9000 // published at machineAddress only

	machineAddress = "192.0.2.1"
	hangGuard      = 20 * time.Second
)

// oracleMachine is what the owner has done to a machine, and to the network outside, before Warren starts.
type oracleMachine struct{ script, outside string }

// onSameSwitch adds the card "second", and makes the neighbours take its answer to ARP.
func onSameSwitch(script string) oracleMachine {
	return oracleMachine{
		script: `ip link add second address 02:00:00:00:00:02 up type veth peer far2 netns $OUTSIDE; ` + script,
		outside: `ip link add switch up type bridge
			for port in far far2; do ip link set $port up master switch; done
			ip address flush far; ip address add 192.0.2.2/24 dev switch
			ip neighbour replace 192.0.2.1 lladdr 02:00:00:00:00:02 dev switch`,
	}
}

func oracleMachines() map[string]oracleMachine {
	all := map[string]oracleMachine{
		"plain":                {},
		"router":               {script: "echo 1 >/proc/sys/net/ipv4/ip_forward"},
		"strict-filter":        {script: "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter"},
		"card-without-address": onSameSwitch(""),
		"card-in-same-subnet":  onSameSwitch("ip address add 192.0.2.7/24 dev second metric 600"),
	}
	for name, script := range map[string]string{
		"policy":  "X -P FORWARD DROP",
		"comment": "X -A FORWARD -m comment --comment 'all the rest' -j DROP",
		"logged":  "X -P FORWARD DROP; X -N L; X -A L -j LOG; X -A L -j REJECT; X -A FORWARD -j L",
	} {
		for _, program := range []string{"iptables-nft", "iptables-legacy"} {
			all[program+"-"+name] = oracleMachine{script: strings.ReplaceAll(script, "X", program)}
		}
	}
	return all
}

// oracleClient connects from a namespace, and from an address if it has one, to an address of the machine.
type oracleClient struct{ namespace, from, to string }

func (w *town) oracleClients() map[string]oracleClient {
	return map[string]oracleClient{
		"neighbour":       {w.outside, "192.0.2.2", machineAddress},
		"behind a router": {w.outside, "203.0.113.9", machineAddress},
		"IPv6 neighbour":  {w.outside, "2001:db8::2", "2001:db8::1"},
		"machine":         {to: machineAddress},
		"localhost":       {to: "127.0.0.1"},
		"own name":        {to: "127.0.1.1"},
		"IPv6 localhost":  {to: "::1"},
		"other task":      {namespace: w.tasks[1].NetNS, to: machineAddress},
		"host-gateway":    {namespace: w.tasks[1].NetNS, to: "10.0.1.1"},
	}
}

// newOracleTown starts Warren on a machine, with the program on the machine and in the first task.
func newOracleTown(t *testing.T, m oracleMachine) *town {
	run := runDir(t)
	w := &town{t: t, outside: outside(t, run)}
	w.shell("", "OUTSIDE="+w.outside, "ip link set lo up", "ip route add default via 192.0.2.2",
		"(cd /proc/sys/net/ipv4; echo 0 | tee ip_forward conf/*/rp_filter)", m.script,
		"ip address add 2001:db8::1/64 dev uplink nodad")
	w.shell(w.outside, m.outside, "ip link set lo up", "ip address add 203.0.113.9/32 dev lo",
		`ip address add 2001:db8::2/64 nodad dev $(ip -o route get 192.0.2.1 | cut -d' ' -f3)`)
	w.shell(w.outside, "nft 'add table ip wire; add chain ip wire in { type filter hook prerouting priority 0; }'",
		"nft add rule ip wire in ip saddr 10.0.0.0/15 counter")
	w.n = newNetwork(t, run)
	w.b = newBalancer(w.n)
	w.tasks = []host.Attachment{mustAttach(t, w.n, "web-1"), mustAttach(t, w.n, "web-2")}
	w.runProgram("", plainPort)
	w.runProgram(w.tasks[0].NetNS, taskPort)
	w.runProgram(w.outside, plainPort)
	w.b.PublishOnIPv6(t.Context(), w.ipv6Process())
	w.set(w.oracleService())
	_, err := w.oracleClients()["neighbour"].request(0, plainPort, oracleTraffics["TCP"]) // waits for the switch
	w.must(err)
	return w
}

func (w *town) oracleService() host.Service {
	return w.service(func(s *v1.VIPSpec) {
		for _, protocol := range []v1.Protocol{v1.TCP, v1.UDP} {
			all := v1.NodePort{HostPort: publishedPort, TargetPort: taskPort, Count: 1, Protocol: protocol}
			one := all
			one.HostIP, one.HostPort = machineAddress, oneAddressPort
			s.NodePorts = append(s.NodePorts, v1.OpenPort{NodePort: all}, v1.OpenPort{NodePort: one})
		}
	}, 1)
}

// runProgram answers each request with its sender and its size. A request over TCP ends when the client closes its side.
func (w *town) runProgram(namespace string, port int) {
	var stream net.Listener
	var packets *net.UDPConn
	w.must(in(namespace, func() (err error) {
		if stream, err = net.Listen("tcp", fmt.Sprint(":", port)); err == nil {
			packets, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		}
		return err
	}))
	w.t.Cleanup(func() { w.must(errors.Join(stream.Close(), packets.Close())) })
	datagrams := ipv6.NewPacketConn(packets)
	w.must(datagrams.SetControlMessage(ipv6.FlagDst, true))
	go func() {
		for c, err := stream.Accept(); err == nil; c, err = stream.Accept() {
			go func() {
				defer c.Close()
				size, _ := io.Copy(io.Discard, c)
				_, _ = fmt.Fprint(c, c.RemoteAddr(), " ", size)
			}()
		}
	}()
	go func() {
		for buffer := make([]byte, 1<<16); ; {
			size, arrival, from, err := datagrams.ReadFrom(buffer)
			if err != nil {
				return
			}
			// A careful server answers from the address at which it was asked.
			source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: [16]byte(arrival.Dst.To16())})
			_, _, _ = packets.WriteMsgUDP(fmt.Append(nil, from, " ", size), source, from.(*net.UDPAddr))
		}
	}()
}

// oracleTraffic is a request of some size.
type oracleTraffic struct {
	network string
	size    int
}

var oracleTraffics = map[string]oracleTraffic{
	"TCP":       {"tcp", 1},
	"an upload": {"tcp", 200_000},
	"UDP":       {"udp", 1},
	"fragments": {"udp", 4000},
}

// observation is what the program says about a request.
type observation struct {
	sender netip.AddrPort
	size   int
}

// request sends traffic from a port, or from any if that is 0.
func (c oracleClient) request(fromPort, toPort int, traffic oracleTraffic) (seen observation, err error) {
	d := net.Dialer{Timeout: hangGuard, LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.from), Port: fromPort}}
	if traffic.network == "udp" {
		d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(c.from), Port: fromPort}
	}
	var conn net.Conn
	if err := in(c.namespace, func() (err error) {
		conn, err = d.Dial(traffic.network, net.JoinHostPort(c.to, fmt.Sprint(toPort)))
		return err
	}); err != nil {
		return seen, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(hangGuard))
	if _, err := conn.Write(bytes.Repeat([]byte{'?'}, traffic.size)); err != nil {
		return seen, err
	}
	if stream, ok := conn.(*net.TCPConn); ok {
		_ = stream.CloseWrite() // the answer shows whether it worked
	}
	answer := make([]byte, 100)
	n, err := conn.Read(answer)
	if err != nil {
		return seen, err
	}
	var sender string
	if _, err := fmt.Sscan(string(answer[:n]), &sender, &seen.size); err != nil {
		return seen, err
	}
	seen.sender, err = netip.ParseAddrPort(sender)
	return seen, err
}

func TestTasksAreLikePlainPrograms(t *testing.T) {
	for name, m := range oracleMachines() {
		t.Run(name, func(t *testing.T) {
			isolated(t, func(t *testing.T) {
				w := newOracleTown(t, m)
				for clientName, client := range w.oracleClients() {
					for trafficName, traffic := range oracleTraffics {
						w.compareIncoming(clientName+", "+trafficName, client, traffic)
					}
				}
				w.compareOutgoing()
				w.checkWire()
			})
		})
	}
}

func (w *town) compareIncoming(row string, client oracleClient, traffic oracleTraffic) {
	plain, err := client.request(0, plainPort, traffic)
	if err != nil {
		w.t.Fatalf("%s: the row proves nothing, since it misses the plain program: %v", row, err)
	}
	ports := []int{publishedPort}
	if client.to == machineAddress {
		ports = append(ports, oneAddressPort)
	}
	for _, port := range ports {
		got, err := client.request(0, port, traffic)
		if err != nil || got.size != plain.size {
			w.t.Fatalf("%s, port %d: the task got %d bytes, the plain program %d: %v", row, port, got.size, plain.size, err)
		}
		sender, want := got.sender.Addr(), plain.sender.Addr()
		if client.namespace == w.outside && want.Is4() && sender != want {
			w.t.Errorf("%s, port %d: the task sees %s, the plain program %s", row, port, sender, want)
		}
	}
}

// compareOutgoing sends from fixed ports. Both senders use the same one, each after the kernel has forgotten the other.
func (w *town) compareOutgoing() {
	port := 5000
	for _, peer := range []string{"192.0.2.2", "203.0.113.9"} {
		for name, traffic := range oracleTraffics {
			port++
			got, err := oracleClient{namespace: w.tasks[0].NetNS, to: peer}.request(port, plainPort, traffic)
			w.must(err)
			w.must(netlink.ConntrackTableFlush(netlink.ConntrackTable))
			plain, err := oracleClient{to: peer}.request(port, plainPort, traffic)
			w.must(err)
			if got != plain {
				w.t.Errorf("%s to %s: the peer sees %v of a task, and %v of the plain program", name, peer, got, plain)
			}
		}
	}
}

// checkWire looks for addresses of the cluster outside. NAT skips the packets that belong to no known connection.
func (w *town) checkWire() {
	task := oracleClient{namespace: w.tasks[0].NetNS, to: "192.0.2.2"}
	forgotten := w.mustDial(task.namespace, "tcp4", fmt.Sprint(task.to, ":", plainPort))
	w.must(netlink.ConntrackTableFlush(netlink.ConntrackTable))
	w.must(forgotten.Close())
	_, err := task.request(0, plainPort, oracleTraffics["TCP"]) // follows the FIN
	w.must(err)
	if seen := w.shell(w.outside, "nft list chain ip wire in"); !strings.Contains(seen, "packets 0 ") {
		w.t.Errorf("packets have left the machine with an address of the cluster:\n%s", seen)
	}
}
