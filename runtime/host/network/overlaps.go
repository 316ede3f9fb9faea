package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/idle"
)

const (
	// outsidersInterval is the time between two looks for outsiders: nftables does not announce what packets add to a set.
	outsidersInterval = 10 * time.Second
	// routesPause is the least time between two looks at the routes, which change in bursts.
	routesPause = 500 * time.Millisecond
)

// FindOverlaps returns what this machine knows of others that use the networks of a cluster.
func FindOverlaps(tasks, services netip.Prefix) ([]v1.Overlap, error) {
	m, err := readMachine(&netlink.Handle{})
	if err != nil {
		return nil, err
	}
	return m.overlaps(host.NetworkConfig{Tasks: tasks, Services: services}, defaultResolvConf), nil
}

// overlaps returns each network once, with the best evidence for it.
func (m *machine) overlaps(c host.NetworkConfig, resolvConf string) (all []v1.Overlap) {
	var named []netip.Prefix
	add := func(network netip.Prefix, evidence string) {
		if !overlapsCluster(network, c) || slices.ContainsFunc(named, network.Overlaps) {
			return
		}
		ours := "task network " + c.Tasks.String()
		if !network.Overlaps(c.Tasks) {
			ours = "service network " + c.Services.String()
		}
		named = append(named, network)
		message := fmt.Sprintf("the %s overlaps with %s, %s", ours, network, evidence)
		if network.Overlaps(c.Tasks) && network.Overlaps(c.Services) {
			message += "; so does the service network " + c.Services.String()
		}
		all = append(all, v1.Overlap{Network: network.String(), Message: message})
	}
	for _, a := range m.addresses {
		add(netif.Prefix(a.IPNet).Masked(), "which the machine has on "+m.links[a.LinkIndex].Attrs().Name)
	}
	for _, r := range slices.Concat(m.routes, m.otherRoutes) {
		if r.Table != unix.RT_TABLE_MAIN && destination(r) == m.subnet {
			continue // with an exit node, Tailscale has a route for the network of each link, also of our bridge
		}
		// Wider routes, like the two halves that a VPN sets, stand for the default route.
		if to := destination(r); to.Bits() >= 8 && r.Type == unix.RTN_UNICAST {
			add(to, "to which the machine has a route")
		}
	}
	for _, server := range nameservers(resolvConf) {
		if server != gateway(m.subnet) {
			add(netip.PrefixFrom(server, 24).Masked(), "where the machine has its DNS server")
		}
	}
	seen, _ := nftables.SeenOutsiders() // without the rules there are none
	for _, a := range seen {
		add(netip.PrefixFrom(a, 24).Masked(), "from where the machine has had traffic within the last hour")
	}
	return all
}

// Overlaps returns what WatchMachine has found last, and false before that. It reads memory only.
func (n *Network) Overlaps() ([]v1.Overlap, bool) {
	if all := n.overlaps.Load(); all != nil {
		return *all, true
	}
	return nil, false
}

// WatchMachine follows the addresses and routes of the machine until ctx ends, and calls changed when the result of
// Overlaps has changed.
func (n *Network) WatchMachine(ctx context.Context, changed func()) error {
	ended := make(chan error, 1)
	go func() { ended <- netif.WatchIPv4(ctx, n.lookAgain) }()
	var m *machine
	for {
		select {
		case err := <-ended:
			return err
		case <-n.stale:
			m = nil
		case <-idle.Next(outsidersInterval):
		}
		c := n.wanted.Load()
		if c == nil {
			continue
		}
		n.keepHalfClosed() // its set is as silent as that of the outsiders
		reread := m == nil
		if reread {
			var err error
			if m, err = n.followMachine(); err != nil {
				n.config.Log.Error(err, "cannot follow the routes of this machine; retrying")
				continue
			}
		}
		found := m.overlaps(*c, n.dns.config.HostResolvConf)
		if old := n.overlaps.Swap(&found); old == nil || !slices.Equal(*old, found) {
			changed()
		}
		if reread {
			delay.Sleep(ctx, routesPause)
		}
	}
}

// lookAgain wakes WatchMachine up.
func (n *Network) lookAgain() {
	chans.Notify(n.stale)
}

// followMachine updates all that depends on the machine's addresses and routes.
func (n *Network) followMachine() (*machine, error) {
	defer n.lock("/configure")()
	m, err := readMachine(n.links)
	c, configured := n.Current()
	if err != nil || !configured {
		return m, err
	}
	n.keepOutsiders(c, m)
	n.fitPackets(c, m)
	if err := errors.Join(n.forwardForTasks(c, m), n.setVIPRoutes(c)); err != nil {
		return nil, err
	}
	m.vips = nil // they may be many
	return m, nil
}
