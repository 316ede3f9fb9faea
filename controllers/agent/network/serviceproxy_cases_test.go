package network

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// proxyMachine is a host as a case describes it.
type proxyMachine struct {
	c   *controltest.Case
	see struct {
		NotReady bool         `json:"notReady"`
		Silent   []string     `json:"silent"`
		States   []host.State `json:"states"`
		// Addresses shows those of backends.
		Addresses bool `json:"addresses"`
	}
}

// proxyMesh is how the machine sees the others.
type proxyMesh struct{ *proxyMachine }

// SetMesh implements host.Mesh.
func (proxyMesh) SetMesh(context.Context, host.MeshConfig) error { return nil }

// Mesh implements host.Mesh.
func (m proxyMesh) Mesh() (s host.MeshState) {
	for _, n := range m.see.Silent {
		s.Peers = append(s.Peers, host.PeerState{Name: n, Silent: true})
	}
	return s
}

// SetServices implements host.Services.
func (m *proxyMachine) SetServices(_ context.Context, all []host.Service) error {
	if m.see.NotReady {
		return fmt.Errorf("in the test: %w", host.ErrNotReady)
	}
	seen := []string{}
	for _, s := range all {
		line := s.Name + " " + s.Address
		for _, b := range s.Backends {
			line += " " + b.Task
			if m.see.Addresses {
				line += "=" + b.Address
			}
		}
		for _, b := range s.Peers {
			line += " peer " + b.Address
		}
		for _, address := range s.Others {
			line += " other " + address
		}
		seen = append(seen, line)
	}
	m.c.Host = seen
	return nil
}

// UpdateServices implements host.Services.
func (m *proxyMachine) UpdateServices(context.Context, []host.Service, []string) error { return nil }

// Set implements host.Tasks.
func (m *proxyMachine) Set(context.Context, []host.Task) error { return nil }

// Observe implements host.Tasks.
func (m *proxyMachine) Observe(context.Context) ([]host.State, error) {
	if m.see.States == nil {
		return nil, host.ErrNotReady
	}
	return m.see.States, nil
}

func (m *proxyMachine) applied(turn int64) {
	if seen, ok := m.c.Host.([]string); ok && turn > 0 {
		m.c.Host = append(seen, fmt.Sprint("turn ", turn))
	}
}

// SetDownNetworks implements host.Connections.
func (m *proxyMachine) SetDownNetworks(down []netip.Prefix) {
	if seen, ok := m.c.Host.([]string); ok && len(down) > 0 {
		m.c.Host = append(seen, fmt.Sprint("down ", down))
	}
}

func TestServiceProxy(t *testing.T) {
	controltest.RunDir(t, "testdata/serviceproxy", func(t *testing.T, c *controltest.Case) control.Controller {
		m := &proxyMachine{c: c}
		c.Decode(t, "host", &m.see)
		return ServiceProxy{Node: "n1", Hosts: []host.Services{m}, Mesh: proxyMesh{m}, Tasks: m, Applied: m.applied, Connections: m}
	})
}
