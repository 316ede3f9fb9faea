package hosts

import "warren.io/warren/runtime/host"

// MeshPeers returns the state of this machine's tunnels, nothing before containers are up.
func (h *Hosts) MeshPeers() []host.PeerState {
	l, err := h.here()
	if err != nil {
		return nil
	}
	return l.mesh.Mesh().Peers
}
