package agent

import (
	"context"
	"path/filepath"

	"warren.io/warren/controllers/agent/serviceproxy"
	"warren.io/warren/runtime/host"
	containerd "warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/ledger"
	"warren.io/warren/runtime/host/network/echo"
	"warren.io/warren/runtime/host/network/ipam"
)

// openAddresses makes the network give tasks the addresses that are reserved for them.
func (a *Agent) openAddresses(ctx context.Context) host.Addresses {
	log := a.Log.WithName("addresses")
	disk := ledger.Dir{Path: filepath.Join(a.DataDir, "addresses"), Log: log,
		Reserve: a.Disk.Reserve, MakeRoom: a.Disk.MakeRoom}
	pool := ipam.Open(disk, log)
	a.network.ChooseAddressesWith(pool.Choose)
	go pool.Persist(ctx, disk, log) // Stop must not wait for a stalled disk
	return pool
}

// openNeighbours starts the exchange of reports with other nodes.
func (a *Agent) openNeighbours(ctx context.Context) host.Neighbours {
	transport := echo.New(echo.Config{
		Instance:     containerd.InstanceOf(a.DataDir),
		Mesh:         a.mesh.Load(),
		Disconnected: a.Controllers.Disconnected,
		OnChange:     a.enqueue(serviceproxy.Name),
		Log:          a.Log.WithName("neighbours"),
	})
	a.work.Go(func() { transport.Run(ctx) })
	return transport
}
