package node

import (
	"context"
	"net/netip"

	"warren.io/warren/runtime/server"
)

// locateMembers finds managers that have moved, with the addresses from which the mesh hears them.
func (m *controlPlane) locateMembers(ctx context.Context) {
	m.service.LocateMembers(ctx, func() map[string]netip.Addr {
		all := map[string]netip.Addr{}
		for _, p := range m.hosts.MeshPeers() {
			if p.Endpoint.IsValid() && !p.Silent {
				all[p.Name] = p.Endpoint.Addr()
			}
		}
		return all
	})
}

// checkStalled fails the store's line of /readyz while its disk does not respond.
func (m *controlPlane) checkStalled(context.Context) []server.Check {
	if err := m.etcd().CheckStalled(); err != nil {
		return []server.Check{check("store", err)}
	}
	return nil
}
