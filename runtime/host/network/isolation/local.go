package isolation

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

var _ host.Isolation = (*Guard)(nil)

// SetLocalTasks implements host.Isolation.
func (g *Guard) SetLocalTasks(_ context.Context, networks map[netip.Addr][]string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	same := maps.EqualFunc(g.local, networks, slices.Equal) && !g.ownersChanged
	g.local, g.ownersChanged = networks, false
	switch {
	case g.services == nil: // the rules in the kernel may know tasks of other nodes
		return host.ErrNotReady
	case !same || g.installed == nil:
	case maps.Equal(g.installed.links, g.linksOf(g.installed.members)): // a successor may have the same address
		return nil
	}
	return g.apply()
}

// localServices returns a service for each task of this node. They come after the real ones, which may not have heard yet that an
// address belongs to another task now.
func (g *Guard) localServices() (all []host.Service) {
	for _, a := range slices.SortedFunc(maps.Keys(g.local), netip.Addr.Compare) {
		all = append(all, host.Service{VIPSpec: v1.VIPSpec{Networks: g.local[a], Others: []string{a.String()}}})
	}
	return all
}
