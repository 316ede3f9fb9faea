package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/fencerules"
	"warren.io/warren/runtime/host/network/lan"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/policy/fence"
)

var (
	_ fence.Enforcer = (*Network)(nil)
	_ fence.Recorder = (*Network)(nil)
)

// fences has what SetFences was told, and the packet rules for it.
type fences struct {
	rules fencerules.Table

	mu     sync.Mutex
	wanted map[string]fence.Fence // by id; nil before SetFences
	failed map[string]error       // those that are not in force
}

// of returns the fence of an id. Before SetFences none is known, and after it an unknown id is an error: its task has
// been removed while it started.
func (f *fences) of(id string) (_ fence.Fence, known bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wanted, known := f.wanted[id]
	if !known && f.wanted != nil {
		err = errors.New("its fence is unknown")
	}
	return wanted, known, err
}

// SetFences implements fence.Enforcer. Calls must not overlap.
func (n *Network) SetFences(ctx context.Context, all map[string]fence.Fence) map[string]error {
	f := &n.fences
	f.mu.Lock()
	var changed []string
	for id, now := range all {
		if was, known := f.wanted[id]; !known || !was.Equal(now) || f.failed[id] != nil {
			changed = append(changed, id)
		}
	}
	if f.wanted == nil {
		f.wanted = map[string]fence.Fence{}
	}
	maps.Copy(f.wanted, all)
	maps.DeleteFunc(f.wanted, func(id string, _ fence.Fence) bool {
		_, isListed := all[id]
		return !isListed && !n.addresses.of(id).IsValid()
	})
	f.mu.Unlock()

	var lookups sync.WaitGroup
	for _, id := range changed {
		if names := n.prepareFence(id, all[id]); len(names) > 0 {
			lookups.Go(func() { n.lookUp(ctx, id, names) })
		}
	}
	lookups.Wait()
	failed := map[string]error{}
	for _, id := range changed {
		if err := n.changeFence(id, all[id]); err != nil {
			failed[id] = err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failed = failed
	return maps.Clone(failed)
}

// prepareFence returns the names that a fence allows anew to an attachment that exists.
func (n *Network) prepareFence(id string, f fence.Fence) []string {
	if f.Egress == nil {
		return nil
	}
	defer n.lock(id)()
	address := n.addresses.of(id)
	if _, isConfigured := n.Current(); !isConfigured || !address.IsValid() {
		return nil
	}
	names, err := n.fences.rules.Prepare(address.Addr(), fencerules.Task{ID: id, Link: n.linkName(id), Fence: f})
	if err != nil {
		n.config.Log.Error(err, "open connections to allowed names may be reset", "id", id)
	}
	return names
}

// changeFence applies a fence to an attachment that exists. Attach does so for all others.
func (n *Network) changeFence(id string, f fence.Fence) error {
	defer n.lock(id)()
	address := n.addresses.of(id)
	if !address.IsValid() && !netif.IsNamespace(n.netnsPath(id)) {
		return nil
	}
	c, isConfigured := n.Current()
	if !isConfigured {
		return host.ErrNotReady
	}
	outer, err := netif.FindLink(n.links, n.linkName(id))
	if outer == nil || !address.IsValid() && f.IsZero() {
		return err
	}
	if !address.IsValid() { // the task has removed it, and could set any
		if address, err = n.addresses.take(c.Subnet, id, netip.Addr{}); err != nil {
			return err
		}
	}
	options := attachOptions{address: address.Addr(), internal: f.Internal, wide: address.Bits() < c.Subnet.Bits()}
	if isInternal(outer) {
		options.exclusive = lan.BlocksNodes(n.netnsPath(id)) // after a restart, its LANs may not be adopted yet
	}
	// A repair replaces the default route, which may be that of a VPN client. So it is made only where it has to be.
	if options.isConfined() != isInternal(outer) || options.exclusive {
		_, err := n.attach(id, options, c)
		return err
	}
	return n.fences.rules.Set(address.Addr(), fencerules.Task{ID: id, Link: n.linkName(id), Fence: f})
}

// lookUpTimeout is how long a fence waits for the addresses of its names.
const lookUpTimeout = time.Second

// lookUp asks for names as a task would, so that the DNS server allows their addresses. That keeps the connections which
// the task has opened before the rule existed.
func (n *Network) lookUp(ctx context.Context, id string, names []string) {
	c, isConfigured := n.Current()
	if !isConfigured {
		return
	}
	server := net.JoinHostPort(gateway(c.Subnet).String(), "53")
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		err = netif.InNamespace(n.netnsPath(id), func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, server)
			return err
		})
		return conn, err
	}}
	var work sync.WaitGroup
	for _, name := range names {
		if !strings.HasPrefix(name, "*") {
			work.Go(func() { _, _ = resolver.LookupNetIP(ctx, "ip", name+".") }) // the task's own next query does the same
		}
	}
	work.Wait()
}

// limit calls confine and sets the rules of a fence. The stricter one goes first, so that a running task is never
// without both.
func (n *Network) limit(id string, at netip.Addr, isConfined bool, confine func() error) error {
	setRules := func() error {
		f, known, err := n.fences.of(id)
		if !known {
			return err
		}
		return n.fences.rules.Set(at, fencerules.Task{ID: id, Link: n.linkName(id), Fence: f})
	}
	first, second := setRules, confine
	if isConfined {
		first, second = confine, setRules
	}
	if err := first(); err != nil {
		return err
	}
	return second()
}

// syncFences writes the rules of all fences, unless they are known to be there.
func (n *Network) syncFences(c host.NetworkConfig) error {
	network := fencerules.Network{Bridge: Bridge, Subnet: c.Subnet, Tasks: c.Tasks.Masked(), Services: c.Services.Masked()}
	if osfile.Exists(n.ipv6Dir()) { // unlike hasIPv6, it is right from the start of the process
		network.IPv6 = ipv6Tasks
	}
	return n.fences.rules.Sync(network, func(name string) bool {
		link, err := netif.FindLink(n.links, name)
		return name != "" && (link != nil || err != nil)
	})
}

// reserveFenced gives fenced tasks that have removed their address the one in their rules. Otherwise no change would
// reach those rules, and the next task at that address would lift them.
func (n *Network) reserveFenced(subnet netip.Prefix) {
	for at, task := range n.fences.rules.Tasks() {
		unlock := n.lock(task.ID)
		if !n.addresses.of(task.ID).IsValid() && subnet.Contains(at) && osfile.Exists(n.netnsPath(task.ID)) {
			n.addresses.adopt(task.ID, netip.PrefixFrom(at, subnet.Bits()))
		}
		unlock()
	}
}

// RepairFences writes the rules of all fences again, after another program has changed them.
func (n *Network) RepairFences(ctx context.Context) error {
	n.fences.rules.Invalidate()
	c, isConfigured := n.Current()
	if !isConfigured {
		return nil
	}
	if err := errors.Join(n.syncFences(c), n.repairConfinement(c)); err != nil {
		return fmt.Errorf("repair the fences of tasks: %w", err)
	}
	for _, task := range n.fences.rules.Tasks() {
		go n.lookUp(ctx, task.ID, task.Fence.Names())
	}
	return nil
}

// Refusals implements fence.Recorder.
func (n *Network) Refusals(ctx context.Context, task string) ([]fence.Refusal, error) {
	return n.fences.rules.Refusals(ctx, task)
}
