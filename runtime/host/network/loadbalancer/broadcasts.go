package loadbalancer

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// broadcasts are the published ports that get the broadcasts and multicasts of the machine's networks.
type broadcasts struct {
	ports  map[uint16]bool
	relay  *broadcastRelay // nil while there are no ports
	failed bool            // the relay lacks some
}

// RelayBroadcasts makes published UDP ports receive broadcasts and multicasts, until ctx ends. It is called before the
// first services are set.
func (b *Balancer) RelayBroadcasts(ctx context.Context) {
	b.broadcasts = &broadcasts{ports: map[uint16]bool{}}
	context.AfterFunc(ctx, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.broadcasts.close()
		b.broadcasts = nil
	})
}

// updateBroadcasts follows a change of these frontends; nil means all. It only logs a failure, which must not hold up
// other traffic. The caller holds mu.
func (b *Balancer) updateBroadcasts(touched map[frontend]bool) {
	r := b.broadcasts
	if r == nil {
		return
	}
	frontends, changed := maps.Keys(touched), r.failed
	if touched == nil {
		clear(r.ports)
		frontends, changed = maps.Keys(b.installed), true
	}
	for f := range frontends {
		isOnAllAddresses := f.address == [4]byte{}
		if f.protocol != unix.IPPROTO_UDP || !isOnAllAddresses {
			continue
		}
		changed = true
		delete(r.ports, f.port)
		if b.getsBroadcasts(f) {
			r.ports[f.port] = true
		}
	}
	if !changed {
		return
	}
	err := r.apply(b.networks)
	if err != nil && !r.failed {
		b.Log.Error(err, "published UDP ports get no broadcasts")
	}
	r.failed = err != nil
}

// getsBroadcasts is true only on nodes with a backend, or one task would answer from every node.
func (b *Balancer) getsBroadcasts(f frontend) bool {
	return slices.ContainsFunc(b.installed[f].backends, func(t backend) bool {
		return b.networks.Subnet.Contains(netip.AddrFrom4(t.address)) && !f.isBoundBy(t)
	})
}

func (r *broadcasts) apply(networks networkConfig) error {
	if len(r.ports) == 0 {
		r.close()
		return nil
	}
	bridge, err := net.InterfaceByName(networks.Bridge)
	if err != nil {
		return err
	}
	if r.relay == nil {
		if r.relay, err = openBroadcastRelay(); err != nil {
			return err
		}
	}
	return r.relay.Set(broadcastConfig{
		Ports:   slices.Sorted(maps.Keys(r.ports)),
		Bridge:  bridge.Index,
		Cluster: []netip.Prefix{networks.Tasks, networks.Services},
	})
}

func (r *broadcasts) close() {
	if r.relay != nil {
		r.relay.Close()
		r.relay = nil
	}
}
