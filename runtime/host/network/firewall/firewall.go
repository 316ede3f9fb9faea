// Package firewall finds the traffic of a node that the packet filters of its machine drop, and says how to allow it. It changes nothing.
//
// It follows a sample packet of each kind through the rules, whichever program wrote them. So it also works before a node has any links, and
// it can name the chain. A rule that it does not understand, or that depends on an address or port that varies, may or may not match. Traffic
// is only reported if it is dropped either way.
package firewall

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
)

// Node is what the traffic of a node depends on.
type Node struct {
	host.Needs
	Bridge   string
	Instance string // in the names of its tunnels
	MeshPort int
	APIPort  int // 0: it does not listen for other machines
}

// PublicPort returns the port of an address at which a program listens, or 0 if other machines cannot reach it anyway.
func PublicPort(listen string) int {
	name, port, _ := net.SplitHostPort(listen)
	if a, _ := netip.ParseAddr(name); a.IsLoopback() || name == "localhost" {
		return 0
	}
	n, _ := strconv.Atoi(port)
	return n
}

// Examine returns what the packet filters of this network namespace drop of a node's traffic. If it cannot read some of them, it returns an
// error, too.
func Examine(n Node) ([]v1.Blockage, error) {
	blocked, _, err := n.examineMachine(host.Published{})
	return blocked, err
}

// examineMachine is Examine, and adds the published ports that the machine forwards elsewhere. It also returns those that
// the firewall closes.
func (n Node) examineMachine(published host.Published) (blocked, closed []v1.Blockage, err error) {
	links, err := netif.Uplinks()
	if err != nil {
		return nil, nil, err
	}
	var uplinks []string
	for name, addresses := range links {
		if len(addresses) > 0 {
			uplinks = append(uplinks, name)
		}
	}
	filters, done, err := readFilters()
	defer done()
	blocked = append(n.examine(filters, uplinks), portForwards{filters, links}.blockages(published.All)...)
	return blocked, publishedPorts{filters, links, netif.Floating()}.blockages(published.Obeying), err
}

// readFilters returns the filters of both kinds, which can be used until done is called. With ErrLegacy it returns the others.
func readFilters() (filters []*filter, done func(), err error) {
	filters, done, err = readNftables()
	if err != nil {
		return nil, func() {}, fmt.Errorf("read nftables: %w", err)
	}
	legacy, err := readLegacy()
	if err != nil {
		err = errors.Join(ErrLegacy, err)
	}
	return append(filters, legacy...), done, err
}

// ErrLegacy means that the machine has rules of the legacy iptables that could not be read.
var ErrLegacy = errors.New("cannot read the rules of the legacy iptables")

func (n Node) examine(filters []*filter, uplinks []string) (out []v1.Blockage) {
	for _, f := range n.flows() {
		for _, filter := range filters {
			if filter.hook != f.hook {
				continue
			}
			at := f.droppedAt(filter, uplinks)
			if at < 0 || filter.willOpen(f.link) && at >= filter.place {
				continue
			}
			b := v1.Blockage{Traffic: f.traffic, Message: fmt.Sprintf("%s drops %s", filter, f.what), Remedy: n.remedy(filter, f, at)}
			if !slices.Contains(out, b) {
				out = append(out, b)
			}
		}
	}
	return out
}

// flow is traffic that a node needs.
type flow struct {
	packet
	traffic v1.Traffic
	what    string
	link    string // for which Warren adds rules to chains of iptables; "": the administrator has to
	ports   [2]int // that have to be open; zero for all
}

// anyUplink stands for each link to other machines.
const anyUplink = "*"

// droppedAt is dropsAt for a flow, which has to be dropped on every uplink.
func (f flow) droppedAt(filter *filter, uplinks []string) int {
	if f.in != anyUplink && f.out != anyUplink {
		return filter.dropsAt(&f.packet)
	}
	last := -1
	for _, name := range uplinks {
		p := f.packet
		if p.in == anyUplink {
			p.in = name
		} else {
			p.out = name
		}
		at := filter.dropsAt(&p)
		if at < 0 {
			return -1
		}
		last = max(last, at)
	}
	return last
}

// flows returns the traffic of a node, the most important first.
func (n Node) flows() (all []flow) {
	inSubnet := func(p netip.Prefix, third, fourth byte) netip.Addr {
		a := p.Masked().Addr().As4()
		return netip.AddrFrom4([4]byte{a[0], a[1], a[2] + third, fourth})
	}
	task, gateway, farTask, outside := inSubnet(n.Subnet, 0, 2), inSubnet(n.Subnet, 0, 1), inSubnet(n.Tasks, 1, 2), netip.Addr{}
	if farTask == task {
		farTask = inSubnet(n.Tasks, 2, 2)
	}
	// connection adds the first packet of a forwarded connection, and its answer.
	connection := func(traffic v1.Traffic, what, link string, p packet) {
		p.hook, p.protocol = forward, unix.IPPROTO_TCP
		answer := p
		answer.in, answer.out, answer.from, answer.to, answer.established = p.out, p.in, p.to, p.from, true
		all = append(all, flow{packet: p, traffic: traffic, what: what, link: link}, flow{packet: answer, traffic: traffic, what: what, link: link})
	}
	// port adds what comes to ports of the machine.
	port := func(traffic v1.Traffic, what, link string, ports [2]int, p packet) {
		for p.port = ports[0]; p.port <= ports[1]; p.port++ {
			all = append(all, flow{p, traffic, what, link, ports})
		}
	}
	const tasks = "forwarded connections to tasks"
	connection(v1.TrafficTasks, tasks, n.Bridge, packet{in: n.Bridge, out: n.Bridge, from: task, to: inSubnet(n.Subnet, 0, 3), dnat: true})
	connection(v1.TrafficTasks, tasks, n.Bridge, packet{in: anyUplink, out: n.Bridge, from: outside, to: task, dnat: true})
	for _, prefix := range netif.TunnelPrefixes {
		if tunnel := prefix + n.Instance; n.Peers {
			connection(v1.TrafficTasks, tasks, n.Bridge, packet{in: tunnel, out: n.Bridge, from: farTask, to: task})
			connection(v1.TrafficTasks, tasks, tunnel, packet{in: anyUplink, out: tunnel, from: outside, to: farTask, dnat: true})
		}
	}
	port(v1.TrafficNames, "the DNS queries of tasks", n.Bridge, [2]int{53, 53},
		packet{hook: input, in: n.Bridge, from: task, to: gateway, protocol: unix.IPPROTO_UDP})
	if n.APIPort != 0 {
		port(v1.TrafficAPI, fmt.Sprintf("connections to the API, TCP port %d", n.APIPort), "", [2]int{n.APIPort, n.APIPort},
			packet{hook: input, in: anyUplink, protocol: unix.IPPROTO_TCP})
	}
	if n.Peers {
		mesh, images := [2]int{n.MeshPort, n.MeshPort + 1}, [2]int{host.ImagePort, host.ImagePort}
		what := fmt.Sprintf("UDP %%s other nodes, ports %d and %d", mesh[0], mesh[1])
		port(v1.TrafficTunnels, fmt.Sprintf(what, "to"), "", mesh, packet{hook: output, out: anyUplink, protocol: unix.IPPROTO_UDP})
		port(v1.TrafficTunnels, fmt.Sprintf(what, "from"), "", mesh, packet{hook: input, in: anyUplink, protocol: unix.IPPROTO_UDP})
		for _, prefix := range netif.TunnelPrefixes {
			what, tunnel := fmt.Sprintf("requests for images %%s other nodes, TCP port %d inside the tunnels", host.ImagePort), prefix+n.Instance
			p := packet{from: inSubnet(n.Tasks, 0, 1), to: inSubnet(n.Tasks, 0, 2), protocol: unix.IPPROTO_TCP}
			arriving, leaving := p, p
			arriving.hook, arriving.in, leaving.hook, leaving.out = input, tunnel, output, tunnel
			port(v1.TrafficImages, fmt.Sprintf(what, "from"), tunnel, images, arriving)
			port(v1.TrafficImages, fmt.Sprintf(what, "to"), "", images, leaving)
		}
	}
	all = append(all, n.ingressFlows()...)
	connection(v1.TrafficOutbound, "connections of tasks to other networks", n.Bridge, packet{in: n.Bridge, out: anyUplink, from: task, to: outside})
	return all
}

func (n Node) ingressFlows() (all []flow) {
	for _, port := range n.IngressPorts {
		if port != 0 {
			all = append(all, flow{packet: packet{hook: input, in: anyUplink, protocol: unix.IPPROTO_TCP, port: port},
				traffic: v1.TrafficIngress, what: fmt.Sprintf("connections to the ingress, TCP port %d", port), ports: [2]int{port, port}})
		}
	}
	return all
}
