package agent

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/host/volumes"
)

// addressBook is a mesh that remembers where the other nodes are, so that they are found without a manager.
type addressBook struct {
	tunnels
	peers atomic.Pointer[[]host.MeshPeer]
}

// SetMesh implements host.Mesh.
func (b *addressBook) SetMesh(ctx context.Context, want host.MeshConfig) error {
	b.peers.Store(&want.Peers)
	return b.tunnels.SetMesh(ctx, want)
}

// openStandbys connects the volumes of this machine with their standbys.
func (a *Agent) openStandbys() {
	if a.DialStandby == nil {
		return
	}
	book := &addressBook{tunnels: a.Controllers.Mesh}
	book.peers.Store(new([]host.MeshPeer))
	a.Controllers.Mesh = book
	a.host.SetVolumePeers(volumes.Peers{
		Confirm: a.ConfirmWriter,
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			for _, peer := range *book.peers.Load() {
				if peer.Name == node {
					return a.DialStandby(ctx, node, peer.Address)
				}
			}
			return nil, fmt.Errorf("node %s is not in the mesh", node)
		},
		DiskIsBroken: func() bool {
			ofVolumes, _ := a.Disk.VolumesFault()
			return diskhealth.Broken(a.Disk.Fault()) || diskhealth.Broken(ofVolumes)
		},
	})
}
