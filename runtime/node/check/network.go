package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/dns"
	"warren.io/warren/runtime/host/network/firewall"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/wireguard"
)

func (e *examination) apiPort() int { return firewall.PublicPort(e.Listen) }

// tunnel returns the name of the link that has all other nodes as peers.
func (e *examination) tunnel() string {
	return netif.TunnelPrefixes[0] + containers.InstanceOf(e.DataDir)
}

// ports finds other programs on the ports of a node, by binding each for a moment.
func (e *examination) ports() (out []Finding) {
	inUse := func(protocol, address, otherwise string) Finding {
		_, port, _ := net.SplitHostPort(address)
		return warning("another program uses %s port %s", strings.ToUpper(protocol), port).
			try("ss -lnp --%s sport = :%s   # stop that program, or %s", protocol, port, otherwise)
	}
	// Only a server that listens at all addresses has the port at this one.
	if errors.Is(bind("udp", "127.0.7.72:53"), syscall.EADDRINUSE) && !dns.CanSharePort() {
		f := inUse("udp", ":53", "make it listen on specific addresses")
		f.Message += " on all addresses, so tasks cannot resolve the names of services"
		out = append(out, f)
	}
	if e.running != nil {
		return or(out, ok("the node is listening on its ports"))
	}
	for _, flag := range [][2]string{{"--listen", e.currentListen()}, {"--metrics-listen", e.MetricsListen}} {
		name, address := flag[0], flag[1]
		if address == "" {
			continue
		}
		if err := bind("tcp", address); errors.Is(err, syscall.EADDRINUSE) {
			out = append(out, inUse("tcp", address, "change "+name).failedIf(true))
		} else if err != nil {
			out = append(out, failed("%s %s: %v", name, address, err).try("ip -brief address   # use one of these, or leave the host out, as in :7070"))
		}
	}
	if _, err := net.InterfaceByName(e.tunnel()); err != nil { // tunnels outlive the node
		for _, port := range []int{e.MeshPort, e.MeshPort + 1} {
			if address := ":" + strconv.Itoa(port); errors.Is(bind("udp", address), syscall.EADDRINUSE) {
				out = append(out, inUse("udp", address, "change --mesh-port").failedIf(e.inCluster()))
			}
		}
	}
	return or(out, ok("the ports that a node needs are free"))
}

// currentListen returns where the node would listen now: it follows its link to a new address.
func (e *examination) currentListen() string {
	if own, err := netif.Uplinks(); err == nil && netif.FixedNodeAddress(e.Listen).IsValid() {
		if address, _ := netif.CurrentNodeAddress(e.Listen, e.identity.Link, own); address != "" {
			return address
		}
	}
	return e.Listen
}

func bind(protocol, address string) error {
	if protocol == "udp" {
		c, err := new(net.ListenConfig).ListenPacket(context.Background(), protocol, address)
		if err != nil {
			return err
		}
		return c.Close()
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), protocol, address)
	if err != nil {
		return err
	}
	return l.Close()
}

// networks finds addresses, routes and clients of this machine in the networks of the cluster.
func (e *examination) networks() (out []Finding) {
	tasks, services, known := e.clusterNetworks()
	founds := e.identity.Cluster == "" && e.Manager == ""
	if founds { // which chooses what is not given; the zero prefix overlaps with nothing
		tasks, _ = netip.ParsePrefix(e.TaskNetwork)
		services, _ = netip.ParsePrefix(e.ServiceNetwork)
		known = true
		out = refusedNetworks(e.TaskNetwork, e.ServiceNetwork)
	}
	examined := joinNetworks(tasks, services)
	if examined == "" {
		return []Finding{skipped("a new cluster chooses networks that this machine does not use")}
	}
	if known {
		out = slices.Concat(out, e.conflicts(tasks), overlaps(tasks, services))
	} else {
		out = possibleOverlaps(tasks, services)
	}
	for _, setting := range network.MissingSysctls() {
		f := warning("a strict rp_filter may drop clients with addresses in %s, or on a second uplink", examined)
		out = append(out, f.try("sysctl -w %s   # warren does not, since another program routes by packet marks", setting))
	}
	return append(or(out, ok("this machine has no address in %s", examined)), separateRanges(tasks, services)...)
}

// separateRanges warns of ranges with which services do not see each other at their virtual IPs.
func separateRanges(tasks, services netip.Prefix) []Finding {
	_, areHalves := host.NetworkConfig{Tasks: tasks, Services: services}.WideSubnet()
	if areHalves || !tasks.IsValid() || !services.IsValid() {
		return nil
	}
	f := warning("with the ranges %s and %s, a Compose service does not connect from the address of its name, "+
		"as Redis Sentinel requires", tasks, services)
	return []Finding{f.try("warrenctl help networking   # use the halves of one network")}
}

// joinNetworks lists the networks that are not zero.
func joinNetworks(networks ...netip.Prefix) string {
	var names []string
	for _, p := range networks {
		if p.IsValid() {
			names = append(names, p.String())
		}
	}
	return strings.Join(names, " or ")
}

const otherNetworks = "warrenctl edit cluster   # choose other networks; all tasks restart"

// refusedNetworks returns the values of flags with which this machine would not found a cluster.
func refusedNetworks(flags ...string) (out []Finding) {
	for _, flag := range flags {
		p, err := netip.ParsePrefix(flag)
		if err != nil {
			continue // it is chosen
		}
		if err := wireguard.CheckNetwork(p); err != nil {
			out = append(out, failed("a new cluster cannot start here: %v", err).
				try("choose another --task-network or --service-network; to join a cluster: warren check HOST:PORT"))
		}
	}
	return out
}

// possibleOverlaps examines networks that are only a guess.
func possibleOverlaps(networks ...netip.Prefix) (out []Finding) {
	for _, p := range networks {
		if err := wireguard.CheckNetwork(p); err != nil {
			out = append(out, warning("the cluster may use the default networks, and %v", err).
				try("warrenctl get cluster warren -o yaml   # on a manager; check again with its --task-network and --service-network"))
		}
	}
	return out
}

// conflicts finds addresses and gateways of this machine in the task network. They do harm once a node has them, too.
func (e *examination) conflicts(tasks netip.Prefix) (out []Finding) {
	reserved, err := wireguard.Reserved()
	if err != nil {
		return []Finding{warning("%v", err).try("ip route")}
	}
	for _, a := range reserved {
		if !tasks.Contains(a) {
			continue
		}
		f := warning("%s, an address or gateway of this machine, is in the task network: "+
			"tasks are cut off if a node uses it, too", a)
		if node := e.nodeUsing(a, tasks); node != "" {
			f = failed("%s, an address or gateway of this machine, is in the subnet or is the mesh address of node %s",
				a, node)
		}
		out = append(out, f.try("move this machine out of %s, or: %s", tasks, otherNetworks))
	}
	return out
}

// nodeUsing returns the node that is known to have an address in its subnet or as its mesh address, or "".
func (e *examination) nodeUsing(a netip.Addr, tasks netip.Prefix) string {
	if e.running == nil {
		return ""
	}
	uses := func(subnet netip.Prefix) bool {
		return subnet.Contains(a) || v1.MeshAddress(tasks.String(), subnet.String()) == a
	}
	if uses(e.running.subnet) {
		return e.identity.Name
	}
	for _, n := range e.running.others {
		if subnet, err := netip.ParsePrefix(n.Status.Subnet); err == nil && uses(subnet) {
			return n.Metadata.Name
		}
	}
	return ""
}

// overlaps returns the first few networks around this machine that overlap with those of the cluster.
func overlaps(tasks, services netip.Prefix) (out []Finding) {
	const most = 5
	all, err := network.FindOverlaps(tasks, services)
	if err != nil {
		return []Finding{warning("%v", err).try("ip route")}
	}
	for _, o := range all[:min(len(all), most)] {
		out = append(out, warning("%s", o.Message).try(otherNetworks))
	}
	return out
}

func (e *examination) firewall() (out []Finding) {
	tasks, _, known := e.clusterNetworks()
	first := tasks.Masked().Addr().As4()
	first[2]++
	needs := host.Needs{Tasks: tasks, Subnet: netip.PrefixFrom(netip.AddrFrom4(first), 24), Peers: e.inCluster()}
	if e.running != nil && e.running.subnet.IsValid() {
		needs.Subnet, needs.IngressPorts = e.running.subnet, e.running.ingress
	}
	blocked, err := firewall.Examine(firewall.Node{Needs: needs, Bridge: network.Bridge, Instance: containers.InstanceOf(e.DataDir),
		MeshPort: e.MeshPort, APIPort: e.apiPort()})
	if errors.Is(err, firewall.ErrLegacy) {
		out = append(out, warning("%v", err).try("install the package iptables, with which warren also opens its own links there"))
	} else if err != nil {
		out = append(out, failed("%v", err).try(otherKernel))
	}
	for _, b := range blocked {
		f := warning("%s", b.Message).try("%s", b.Remedy)
		if !known && strings.Contains(b.Remedy, tasks.String()) {
			f.Remedy += fmt.Sprintf("   # if the cluster has the task network %s", tasks)
		}
		// Tunnels that a worker opens itself still work, and tasks may be kept from other networks on purpose.
		tolerable := []v1.Traffic{v1.TrafficOutbound}
		if e.apiPort() == 0 {
			tolerable = append(tolerable, v1.TrafficTunnels)
		}
		out = append(out, f.failedIf(!slices.Contains(tolerable, b.Traffic)))
	}
	return append(or(out, ok("no rule is known to drop traffic that the node needs")), e.publishedPorts()...)
}

// publishedPorts names the ports that the firewall closes, and those that are open although it would.
func (e *examination) publishedPorts() (out []Finding) {
	if e.running == nil {
		return nil
	}
	for _, b := range e.running.closed {
		out = append(out, warning("%s", b.Message).try("%s", b.Remedy))
	}
	bypassing := map[string][]v1.PortRange{}
	for _, vip := range e.running.vips {
		if _, ports := e.BypassFirewall.Split(&vip.Spec, vip.Spec.PublishedOn(e.running.info.Node)); len(ports) > 0 {
			bypassing[vip.Metadata.Name] = ports
		}
	}
	if len(bypassing) == 0 || !firewall.Exists() {
		return out
	}
	for _, service := range meta.SortedKeys(bypassing) {
		out = append(out, warning("the firewall does not apply to %s of service %s", v1.DescribePorts(bypassing[service]), service).
			try("allow the ports that you need in the firewall, set bypass-firewall: none in /etc/warren/config.yaml, and restart warren"))
	}
	return out
}
