package testbed

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

// NAT is the way in which a router translates the addresses of the hosts behind it.
type NAT string

// The kinds of NAT. Both admit only replies: packets from where a host has sent to.
const (
	// EndpointIndependent keeps a host's port for all destinations, as home routers do.
	EndpointIndependent NAT = "masquerade"
	// Symmetric uses another port for each destination, as some carriers do, so nobody can predict it.
	Symmetric NAT = "masquerade fully-random"
)

// Router is a host with other hosts behind it. Reboot does not work on it.
type Router struct {
	*Host
	nat    NAT
	number int
	behind int
}

const lanName = "lan" // the router's bridge for the hosts behind it

// AddRouter makes a router on the switch.
func (b *Network) AddRouter(name string, nat NAT) (*Router, error) {
	h, err := b.AddHost(name)
	if err != nil {
		return nil, err
	}
	b.routers++
	r := &Router{Host: h, nat: nat, number: b.routers}
	if err := r.makeLAN(); err != nil {
		return nil, fmt.Errorf("make router %s: %w", name, err)
	}
	return r, r.SetNAT(nat)
}

func (r *Router) makeLAN() error {
	inside, err := netif.NamespaceHandle(r.NetNS)
	if err != nil {
		return err
	}
	defer inside.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = lanName
	if err := inside.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
		return err
	}
	forward := func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1\n"), 0) }
	return errors.Join(bringUp(inside, lanName, r.lanAddress(1)), netif.InNamespace(r.NetNS, forward))
}

// lanAddress returns an address behind the router.
func (r *Router) lanAddress(last int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 168, byte(r.number), byte(last)}), subnetBits)
}

// SetNAT changes the kind of NAT. Existing translations are forgotten.
func (r *Router) SetNAT(nat NAT) error {
	r.nat = nat
	rules := fmt.Sprintf(`add table ip router
delete table ip router
table ip router {
	chain out { type nat hook postrouting priority srcnat; oifname "eth0" %s; }
	chain in { type filter hook input priority 0; iifname "eth0" ct state != { established, related } drop; }
	chain through { type filter hook forward priority 0; iifname "eth0" ct state != { established, related } drop; }
}
`, nat)
	return errors.Join(nft(r.network.dir, r.NetNS, rules), netif.InNamespace(r.NetNS, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }))
}

// AddHost makes a host that reaches others only through the router.
func (r *Router) AddHost(name string) (*Host, error) {
	r.behind++
	return r.network.addHost(name, r, r.lanAddress(firstHost+r.behind))
}
