package network

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// fakeMesh is the host of a case: what it has to say, and what it is told.
type fakeMesh struct {
	Role      v1.Role                   `json:"role"`
	Endpoints []netip.AddrPort          `json:"endpoints"`
	Hears     map[string]netip.AddrPort `json:"hears"` // peers by name, and where they come from
	Refuses   string                    `json:"refuses"`
	Once      bool                      `json:"once"` // it refuses

	c *controltest.Case
}

// SetMesh implements host.Mesh.
func (m *fakeMesh) SetMesh(_ context.Context, want host.MeshConfig) error {
	m.c.Host = want
	why := m.Refuses
	if m.Once {
		m.Refuses = ""
	}
	if why != "" {
		return errors.New(why)
	}
	return nil
}

// Mesh implements host.Mesh.
func (m *fakeMesh) Mesh() host.MeshState {
	s := host.MeshState{PublicKey: "K1", Endpoints: m.Endpoints}
	for name, at := range m.Hears {
		s.Peers = append(s.Peers, host.PeerState{Name: name, Endpoint: at})
	}
	return s
}

func TestMesh(t *testing.T) {
	controltest.RunDir(t, "testdata/mesh", func(t *testing.T, c *controltest.Case) control.Controller {
		m := fakeMesh{c: c, Role: v1.RoleWorker, Endpoints: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:7072")}}
		c.Decode(t, "mesh", &m)
		return Mesh{Node: "n1", Role: m.Role, Mesh: &m}
	})
}
