package serviceproxy

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// machine is a host as a case describes it.
type machine struct {
	c   *controltest.Case
	see struct {
		NotReady bool         `json:"notReady"`
		Silent   []string     `json:"silent"`
		States   []host.State `json:"states"`
		// Addresses shows those of backends.
		Addresses bool `json:"addresses"`
	}
}

// mesh is how the machine sees the others.
type mesh struct{ *machine }

// SetMesh implements host.Mesh.
func (mesh) SetMesh(context.Context, host.MeshConfig) error { return nil }

// Mesh implements host.Mesh.
func (m mesh) Mesh() (s host.MeshState) {
	for _, n := range m.see.Silent {
		s.Peers = append(s.Peers, host.PeerState{Name: n, Silent: true})
	}
	return s
}

// SetServices implements host.Services.
func (m *machine) SetServices(_ context.Context, all []host.Service) error {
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
func (m *machine) UpdateServices(context.Context, []host.Service, []string) error { return nil }

// Set implements host.Tasks.
func (m *machine) Set(context.Context, []host.Task) error { return nil }

// Observe implements host.Tasks.
func (m *machine) Observe(context.Context) ([]host.State, error) {
	if m.see.States == nil {
		return nil, host.ErrNotReady
	}
	return m.see.States, nil
}

func (m *machine) applied(turn int64) {
	if seen, ok := m.c.Host.([]string); ok && turn > 0 {
		m.c.Host = append(seen, fmt.Sprint("turn ", turn))
	}
}

// SetDownNetworks implements host.Connections.
func (m *machine) SetDownNetworks(down []netip.Prefix) {
	if seen, ok := m.c.Host.([]string); ok && len(down) > 0 {
		m.c.Host = append(seen, fmt.Sprint("down ", down))
	}
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		m := &machine{c: c}
		c.Decode(t, "host", &m.see)
		return Controller{Node: "n1", Hosts: []host.Services{m}, Mesh: mesh{m}, Tasks: m, Applied: m.applied, Connections: m}
	})
}
