package network

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

const (
	// dnsRecheck is the time between two examinations while tasks cannot resolve services.
	dnsRecheck = 10 * time.Second
	// maxProbedTasks is more than one, since a task may have a firewall of its own.
	maxProbedTasks = 3
)

// DNSProbe returns nil if the node's DNS server answers a query over a connection in time.
type DNSProbe func(c net.Conn, timeout time.Duration) error

// RecheckDNS has WatchDNS look again, as after a change of the firewall.
func (n *Network) RecheckDNS() { chans.Notify(n.dns.stale) }

// WatchDNS reports what keeps tasks from the node's DNS server, or the zero value, until ctx ends. It looks when
// something has changed that the server depends on.
func (n *Network) WatchDNS(ctx context.Context, probe DNSProbe, report func(v1.Blockage)) {
	for failures := 0; chans.Wait(ctx, n.dns.stale); {
		unlock := n.lock("/configure") // the Configure that has caused this has to end first
		c, configured := n.Current()
		unlock()
		if !configured {
			continue
		}
		found := n.examineDNS(gateway(c.Subnet), probe)
		if found == (v1.Blockage{}) {
			failures = 0
			report(found)
			continue
		}
		failures++
		pause := probeInterval
		if failures >= probeAttempts {
			report(found)
			pause = dnsRecheck
		}
		if !delay.Sleep(ctx, pause) {
			return
		}
		n.RecheckDNS()
	}
}

// NamesBlockage says that tasks cannot resolve services.
func NamesBlockage(cause, remedy string) v1.Blockage {
	message := "tasks cannot resolve the names of services: " + cause
	return v1.Blockage{Traffic: v1.TrafficNames, Message: message, Remedy: remedy}
}

func (n *Network) examineDNS(bridge netip.Addr, probe DNSProbe) v1.Blockage {
	const check = "warren check"
	if err := n.config.StartDNS(bridge); err != nil {
		return NamesBlockage(err.Error(), check)
	}
	server := netip.AddrPortFrom(bridge, 53)
	query := func() error {
		c, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(server))
		if err != nil {
			return err
		}
		defer c.Close()
		return probe(c, probeTimeout)
	}
	tasks := n.namespacesToProbe()
	answered := slices.IndexFunc(tasks, func(path string) bool { return netif.InNamespace(path, query) == nil })
	switch {
	case len(tasks) == 0:
		return v1.Blockage{}
	case answered < 0 && query() != nil:
		return NamesBlockage("the node's DNS server does not answer at "+server.String(), check)
	case answered < 0:
		return NamesBlockage("a firewall drops or redirects their queries to "+server.String(),
			"nft list ruleset   # let UDP and TCP port 53 from "+Bridge+" pass unchanged")
	}
	// Tasks that were given the host's servers get ours back without waiting for another task to start.
	if n.dns.blocked.Load() && n.dns.probe(tasks[answered], bridge) {
		n.refreshResolvConf()
	}
	if n.dns.blocked.Load() {
		return NamesBlockage("a firewall blocks TCP to "+server.String(), check)
	}
	return v1.Blockage{}
}

func (n *Network) namespacesToProbe() (paths []string) {
	ids, _ := n.namespaces() // without the directory no task runs
	for _, id := range ids {
		if address, _ := readAddress(n.netnsPath(id)); address.IsValid() {
			paths = append(paths, n.netnsPath(id))
		}
		if len(paths) == maxProbedTasks {
			break
		}
	}
	return paths
}
