// Package isolation separates tasks whose services are on different networks. Tasks whose service names none are on the network default.
//
// Packets between tasks of the same node would stay on the bridge, where a connection cannot be refused so that its client notices. So packets from
// and to tasks of named networks are redirected to the bridge's own address, and filtered where they are forwarded. Every node does that for packets
// that it sends, and for those that it receives.
package isolation

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/nftables/nft"
)

var _ host.Services = (*Guard)(nil)

// TableName is the name of two tables, of the families ip and bridge. They exist only while a service names its networks.
const TableName = "warren-networks"

// Guard allows connections only between tasks that share a network. It is safe for concurrent use.
type Guard struct {
	Bridge  string // of the tasks
	Network func() (host.NetworkConfig, bool)
	// Links returns the port of the bridge for each task of this node. If it is nil, named networks have no multicast.
	Links func() map[netip.Addr]string
	// SubnetOf returns the subnet on the link of a task of this node. If it is nil, no source is translated.
	SubnetOf func(task netip.Addr) netip.Prefix

	mu        sync.Mutex
	services  map[string]host.Service // that name their networks
	local     map[netip.Addr][]string // the networks of this node's tasks
	installed *policy                 // nil: unknown

	owners        map[netip.Addr]string // the services of this node's tasks
	ownersChanged bool                  // since the last SetLocalTasks
}

// policy has everything that the rules depend on.
type policy struct {
	members    map[netip.Addr]string // the group of each task or virtual IP
	groups     map[string][]string   // the networks of each group, by the name of its chain
	restricted []netip.Addr          // addresses that are not on the default network
	links      map[netip.Addr]string // the ports of the members on this node; nil: unknown
	network    netip.Prefix
	services   netip.Prefix
	mac        string
	sources    sourceNAT
	subnet     netip.Prefix // of this node
	exposed    []netip.Addr
}

// SetServices implements host.Services.
func (g *Guard) SetServices(_ context.Context, all []host.Service) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.services = map[string]host.Service{}
	for _, s := range all {
		g.set(s)
	}
	return g.apply()
}

// UpdateServices implements host.Services.
func (g *Guard) UpdateServices(_ context.Context, some []host.Service, gone []string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, name := range gone {
		delete(g.services, name)
	}
	for _, s := range some {
		g.set(s)
	}
	return g.apply()
}

func (g *Guard) set(s host.Service) {
	if delete(g.services, s.Name); len(s.Networks) > 0 {
		g.services[s.Name] = s
	}
}

// apply updates the rules in the kernel, if they have changed.
func (g *Guard) apply() error {
	all := make([]host.Service, 0, len(g.services))
	for _, name := range slices.Sorted(maps.Keys(g.services)) {
		all = append(all, g.services[name])
	}
	want := policyFor(append(all, g.localServices()...))
	want.links = g.linksOf(want.members)
	if len(want.members) > 0 {
		network, ok := g.Network()
		if !ok {
			return host.ErrNotReady
		}
		link, err := net.InterfaceByName(g.Bridge)
		if err != nil {
			return fmt.Errorf("isolate networks: find bridge %s: %w", g.Bridge, err)
		}
		want.network, want.services, want.mac = network.Tasks.Masked(), network.Services.Masked(), string(link.HardwareAddr)
		want.sources = g.sourceNATFor(all)
		want.subnet, want.exposed = network.Subnet, g.exposedTasks(all, network)
	}
	if old := g.installed; old != nil {
		defer want.sources.forgetFlows(old.sources)
		if reflect.DeepEqual(*old, want) || want.hasRulesOf(old) && want.update(old) == nil { // it fails if somebody has changed the tables
			g.installed = &want
			return nil
		}
	}
	if err := want.write(); err != nil {
		g.installed = nil
		return fmt.Errorf("isolate networks: %w", err)
	}
	g.installed = &want
	return nil
}

// Invalidate makes the next SetServices write all rules again.
func (g *Guard) Invalidate() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.installed = nil
}

// policyFor returns the policy for services. Those that name no network need no entry.
func policyFor(all []host.Service) policy {
	out := policy{members: map[netip.Addr]string{}, groups: map[string][]string{}}
	for _, s := range all {
		if len(s.Networks) == 0 {
			continue
		}
		names := slices.Compact(slices.Sorted(slices.Values(s.Networks)))
		sum := sha256.Sum256([]byte(strings.Join(names, ",")))
		group := "from-" + hex.EncodeToString(sum[:12])
		out.groups[group] = names
		for _, a := range addressesOf(s) {
			out.members[a] = group
			if !slices.Contains(names, v1.DefaultNetwork) {
				out.restricted = append(out.restricted, a)
			}
		}
	}
	slices.SortFunc(out.restricted, netip.Addr.Compare)
	out.restricted = slices.Compact(out.restricted)
	return out
}

// addressesOf returns the virtual IP of a service and the addresses of all its tasks, ready or not.
func addressesOf(s host.Service) []netip.Addr {
	var out []netip.Addr
	add := func(text string) {
		if a, err := netip.ParseAddr(text); err == nil && a.Is4() {
			out = append(out, a)
		}
	}
	add(s.Address)
	for _, b := range s.Backends {
		add(b.Address)
	}
	for _, o := range s.Others {
		add(o)
	}
	return out
}

// write replaces both tables at once, or removes them if they are not needed.
func (w policy) write() error {
	c, err := nftables.New(nft.LargeBuffers)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	for _, table := range []*nftables.Table{ipTable, bridgeTable} {
		c.AddTable(table) // so that deleting it is no error
		c.DelTable(table)
	}
	if len(w.members) > 0 {
		err := errors.Join(w.redirect(c), w.forward(c), translateSources(c), w.translateForwarded(c),
			filterMulticast(c), w.queueChanges(c, &policy{}))
		if err != nil {
			return err
		}
		dropIPv6(c)
	}
	err = c.Flush()
	if len(w.members) == 0 && errors.Is(err, unix.EOPNOTSUPP) {
		return nil // the kernel has no rules for bridges, and none are needed
	}
	return err
}

// Remove deletes all tables. It is no error if they do not exist.
func Remove() error {
	if err := (policy{}).write(); err != nil {
		return fmt.Errorf("delete table %s: %w", TableName, err)
	}
	return removeInternal()
}

func native(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }
