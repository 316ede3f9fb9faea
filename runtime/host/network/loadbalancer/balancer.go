// Package loadbalancer directs connections to the tasks of services by packet rules: one lookup in one map, however many services there are.
//
// Each frontend (a virtual IP with a port, or a published port) has a number of slots, and each slot a task. A new connection gets a random slot, or
// one by its client's address, and conntrack keeps it there. So a change of tasks changes a few elements of the map in one transaction, and does not
// affect open connections.
//
// Everything is in a table of its own, which outlives the process. It is read and compared at the start, and after another program has changed it.
package loadbalancer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

var (
	_ host.Services  = (*Balancer)(nil)
	_ host.Conntrack = (*Balancer)(nil)
)

// TableName is the name of the table, of the family ip.
const TableName = "warren-services"

// Balancer manages the table. It works in the network namespace of the process, and is safe for concurrent use.
type Balancer struct {
	Node    string // published ports of the mode Host use only its tasks
	Bridge  string // of the tasks
	Network func() (host.NetworkConfig, bool)
	Log     logr.Logger
	Resync  func()           // asks for another SetServices; may be nil
	OnEvent func(host.Event) // may be nil
	OnApply func(Stats)      // called after each change; may be nil
	// OnHeldPorts is called when the result of HeldPorts has changed. It may be nil.
	OnHeldPorts func()
	// OnIPv6, if set, gets why ports are not published on IPv6, or nil. Those that programs hold are in HeldPorts.
	OnIPv6 func(error)
	// DirectAccess offers other machines the virtual IPs, and the ports at the addresses of all links.
	DirectAccess bool
	// Bypass says which published ports do not obey the machine's firewall.
	Bypass host.Bypass
	// HasFirewall reports whether the machine may have one. nil means that it does.
	HasFirewall func() bool

	mu        sync.Mutex
	kernel    *nftables.Conn      // nil: not connected
	networks  networkConfig       // that the rules were created for
	claims    claims              // of the present services
	onlyIPv6  claims              // of their ports that are closed on IPv4, and so not in the kernel
	installed map[frontend]pool   // in the kernel; nil: unknown
	stats     Stats               // of installed
	occupied  map[frontend]bool   // published ports that programs of this machine use
	held      map[string]heldPort // by service; nil: unknown
	recheck   *time.Timer         // checks occupied again
	down      []netip.Prefix      // networks of nodes that are down
	ipv6      *ipv6Publisher      // nil: ports are published on IPv4 only

	broadcasts *broadcasts // nil: none are relayed

	hadFirewall, canCopy bool  // at any time so far
	obstacle             error // to asking the firewall
}

// Stats is the result of a change, for metrics.
type Stats struct {
	Ports, Backends int // present number of frontends with a port, and of their backends
	Took            time.Duration
}

// SetServices implements host.Services. It returns host.ErrNotReady before the network is configured.
func (b *Balancer) SetServices(_ context.Context, all []host.Service) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.claims, b.onlyIPv6 = claims{}, claims{}
	for _, s := range all {
		b.claim(s, map[frontend]bool{})
	}
	return b.apply(nil)
}

// UpdateServices implements host.Services.
func (b *Balancer) UpdateServices(_ context.Context, some []host.Service, gone []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	touched := maps.Clone(b.occupied)
	if touched == nil {
		touched = map[frontend]bool{}
	}
	for _, name := range gone {
		b.claim(host.Service{Name: name}, touched)
	}
	for _, s := range some {
		b.claim(s, touched)
	}
	return b.apply(touched)
}

// claim replaces the claims of a service, and adds the frontends concerned to touched.
func (b *Balancer) claim(s host.Service, touched map[frontend]bool) {
	b.claims.set(s.Name, b.poolsOf(s), touched)
	b.onlyIPv6.set(s.Name, b.poolsOf(ipv6OnlyPartOf(s)), touched)
}

// apply updates these frontends in the kernel; nil means all.
func (b *Balancer) apply(touched map[frontend]bool) error {
	network, ok := b.Network()
	if !ok {
		return host.ErrNotReady
	}
	p := networkConfig{
		Bridge: b.Bridge, Subnet: network.Subnet, Tasks: network.Tasks, Services: network.Services,
		DirectAccess: b.DirectAccess, asking: b.networks.asking,
	}
	if p != b.networks {
		b.networks, b.installed = p, nil
	}
	known := b.installed != nil
	err := b.applyOnce(touched)
	if err != nil && known { // another program may have changed the table
		err = b.applyOnce(nil)
	}
	if err != nil {
		return fmt.Errorf("route connections to services: %w", err)
	}
	return nil
}

// applyOnce discards what is known of the kernel's state if it fails.
func (b *Balancer) applyOnce(touched map[frontend]bool) (err error) {
	if b.kernel == nil {
		if b.kernel, err = connect(); err != nil {
			return err
		}
	}
	if b.installed == nil {
		touched = nil
		err = b.replace()
	} else {
		err = b.change(touched)
	}
	if err != nil {
		err = errors.Join(err, b.kernel.CloseLasting())
		b.kernel, b.installed = nil, nil
		return err
	}
	b.updateIPv6(touched)
	b.updateBroadcasts(touched)
	b.updateHeld()
	return nil
}

// Invalidate makes the next SetServices read the state of the kernel.
func (b *Balancer) Invalidate() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.installed = nil
}

// replace reads the state of the kernel, and replaces it by the pools of all services.
func (b *Balancer) replace() error {
	start := time.Now()
	have, err := existingSets(b.kernel)
	if err != nil {
		return err
	}
	old, err := read(b.kernel, have)
	if err != nil {
		return err
	}
	b.networks.asking = b.chooseAsking()
	was, want := old.pools(), b.claims.winners(nil)
	b.skipOccupied(want, was)
	markSharedPorts(want)
	for f, w := range want {
		want[f] = w.inherit(old.smallTableOf(f))
	}
	if err := b.networks.install(b.kernel, have, old, elementsOf(want)); err != nil {
		return err
	}
	if err := errors.Join(b.networks.setParameters(), deleteStaleSets(b.kernel, have)); err != nil {
		return err
	}
	b.installed, b.stats = map[frontend]pool{}, Stats{}
	b.record(nil, want, start)
	b.dropStaleFlows(findStaleFlows(was, want, b.networks.Services))
	return nil
}

// change updates the pools of these frontends.
func (b *Balancer) change(touched map[frontend]bool) error {
	start := time.Now()
	want, have := b.claims.winners(touched), b.installed
	if touched != nil {
		have = map[frontend]pool{}
		for f := range touched {
			if w, ok := b.installed[f]; ok {
				have[f] = w
			}
		}
	}
	b.skipOccupied(want, have)
	markSharedPorts(want)
	was, is := differences(have, want), differences(want, have)
	if len(was)+len(is) == 0 {
		return nil
	}
	for f, w := range is {
		is[f] = w.inherit(was[f].assignSlots())
	}
	if err := write(b.kernel, elementsBeyond(was, is), elementsBeyond(is, was)); err != nil {
		return err
	}
	b.record(was, is, start)
	b.dropStaleFlows(findStaleFlows(was, is, b.networks.Services))
	return nil
}

// record updates what is installed.
func (b *Balancer) record(was, is map[frontend]pool, start time.Time) {
	for f, w := range was {
		delete(b.installed, f)
		b.stats.add(f, w, -1)
	}
	for f, w := range is {
		b.installed[f] = w
		b.stats.add(f, w, 1)
	}
	if b.stats.Took = time.Since(start); b.OnApply != nil {
		b.OnApply(b.stats)
	}
}

func (c *Stats) add(f frontend, w pool, sign int) {
	if f.port != 0 {
		c.Ports, c.Backends = c.Ports+sign, c.Backends+sign*len(w.backends)
	}
}

// differences returns the pools in a that are not the same in b.
func differences(a, b map[frontend]pool) map[frontend]pool {
	out := map[frontend]pool{}
	for f, w := range a {
		if other, ok := b[f]; !ok || !w.equal(other) {
			out[f] = w
		}
	}
	return out
}

// Remove deletes the table. It is no error if it does not exist.
func Remove() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	c.DelTable(table)
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete table %s: %w", TableName, err)
	}
	return nil
}
