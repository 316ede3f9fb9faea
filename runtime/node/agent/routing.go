package agent

import (
	"context"
	"path/filepath"

	agentnetwork "warren.io/warren/controllers/agent/network"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/network"
)

// openAddresses makes the network give tasks the addresses that are reserved for them.
func (a *Agent) openAddresses(ctx context.Context) host.Addresses {
	log := a.Log.WithName("addresses")
	disk := ledgerDir{Path: filepath.Join(a.DataDir, "addresses"), Log: log,
		Reserve: a.Disk.Reserve, MakeRoom: a.Disk.MakeRoom}
	pool := network.OpenAddressPool(disk, log)
	a.network.ChooseAddressesWith(pool.Choose)
	go pool.Persist(ctx, disk, log) // Stop must not wait for a stalled disk
	return pool
}

// openNeighbours starts the exchange of reports with other nodes.
func (a *Agent) openNeighbours(ctx context.Context) host.Neighbours {
	transport := network.NewEcho(network.EchoConfig{
		Instance:     containers.InstanceOf(a.DataDir),
		Mesh:         a.mesh.Load(),
		Disconnected: a.Controllers.Disconnected,
		OnChange:     a.Waker(agentnetwork.ServiceProxyName),
		Log:          a.Log.WithName("neighbours"),
	})
	a.work.Go(func() { transport.Run(ctx) })
	return transport
}
