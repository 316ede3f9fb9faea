package fake

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"warren.io/warren/runtime/host"
)

// network implements host.Network, host.Mesh and host.Services. Every other node is reachable.
type network struct {
	// Name makes the machine's key in the mesh; without one it has none.
	Name string
	// MeshConfig is that of the last SetMesh.
	MeshConfig host.MeshConfig
	// Services are those that were last set; they survive a restart of warren.
	Services []host.Service

	subnet netip.Prefix // of the tasks
	config host.NetworkConfig
}

// Configure implements host.Network. When the networks change, all attempts are lost.
func (m *Machine) Configure(_ context.Context, c host.NetworkConfig) error {
	c.MTU = 0
	renumbers := m.subnet.IsValid() && c != m.config
	if renumbers && !c.Tasks.Contains(c.Subnet.Addr()) {
		return nil
	}
	m.subnet, m.config = c.Subnet, c
	if !renumbers {
		return nil
	}
	for _, name := range m.Names() {
		b := m.containers[name]
		b.address, b.isDisplaced, b.wakeAt = netip.Addr{}, true, m.Now()
	}
	m.settle()
	return nil
}

// Configured implements host.Network. Attach never fails, so there is nothing to wait for.
func (n *network) Configured() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}

// Attach implements host.Network.
func (n *network) Attach(_ context.Context, id string, want netip.Addr) (host.Attachment, error) {
	return host.Attachment{ID: id, Address: netip.PrefixFrom(want, 24)}, nil
}

// AttachInternal implements host.Network.
func (n *network) AttachInternal(ctx context.Context, id string, want netip.Addr) (host.Attachment, error) {
	return n.Attach(ctx, id, want)
}

// Join implements host.Network.
func (n *network) Join(_ context.Context, id string) (host.Attachment, error) {
	return host.Attachment{ID: id}, nil
}

// HostNetwork implements host.Network.
func (n *network) HostNetwork(context.Context) (host.Attachment, error) {
	return host.Attachment{}, nil
}

// Adopt implements host.Network.
func (n *network) Adopt(context.Context, string, int) error { return nil }

// Detach implements host.Network.
func (n *network) Detach(context.Context, string) error { return nil }

// List implements host.Network.
func (n *network) List(context.Context) ([]string, error) { return nil, nil }

// SetMesh implements host.Mesh.
func (n *network) SetMesh(_ context.Context, want host.MeshConfig) error {
	n.MeshConfig = want
	return nil
}

// Mesh implements host.Mesh.
func (n *network) Mesh() host.MeshState {
	s := host.MeshState{MTU: 1420}
	if n.Name != "" {
		s.PublicKey = "key of " + n.Name
	}
	for _, p := range n.MeshConfig.Peers {
		s.Peers = append(s.Peers, host.PeerState{Name: p.Name})
	}
	return s
}

// SetServices implements host.Services.
func (n *network) SetServices(_ context.Context, all []host.Service) error {
	n.Services = all
	return nil
}

// UpdateServices implements host.Services.
func (n *network) UpdateServices(_ context.Context, some []host.Service, gone []string) error {
	n.Services = slices.Clone(n.Services) // the caller may still read the old ones
	find := func(service string) (int, bool) {
		return slices.BinarySearchFunc(n.Services, service, func(s host.Service, name string) int { return strings.Compare(s.Name, name) })
	}
	for _, name := range gone {
		if i, ok := find(name); ok {
			n.Services = slices.Delete(n.Services, i, i+1)
		}
	}
	for _, s := range some {
		if i, ok := find(s.Name); ok {
			n.Services[i] = s
		} else {
			n.Services = slices.Insert(n.Services, i, s)
		}
	}
	return nil
}
