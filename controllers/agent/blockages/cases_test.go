package blockages

import (
	"context"
	"slices"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// machine is a host as a case describes it.
type machine struct {
	Drops        []v1.Blockage `json:"drops"`
	Overlaps     []v1.Overlap  `json:"overlaps"`
	Held         []v1.Blockage `json:"held"` // nil: not known yet
	Heard        []string      `json:"heard"`
	Silent       []string      `json:"silent"` // since the start
	Disconnected bool          `json:"disconnected"`
	Forwarded    int           `json:"forwarded"` // a port

	lostPorts []v1.Blockage
}

// Blocked implements host.Firewall.
func (m *machine) Blocked(host.Needs) ([]v1.Blockage, error) {
	return slices.Concat(m.Drops, m.lostPorts), nil
}

// SetPublished implements portWatcher.
func (m *machine) SetPublished(byService map[string][]v1.NodePort) {
	m.lostPorts = nil
	for service, ports := range byService {
		if ports[0].HostPort == m.Forwarded {
			b := v1.Blockage{Traffic: v1.TrafficPort, Service: service, Message: "the port is forwarded"}
			m.lostPorts = append(m.lostPorts, b)
		}
	}
}

// SetMesh implements host.Mesh.
func (m *machine) SetMesh(context.Context, host.MeshConfig) error { return nil }

// Mesh implements host.Mesh.
func (m *machine) Mesh() (s host.MeshState) {
	for _, name := range slices.Concat(m.Heard, m.Silent) {
		s.Peers = append(s.Peers, host.PeerState{Name: name, Handshake: time.Unix(1, 0), Silent: slices.Contains(m.Silent, name)})
	}
	return s
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		m := &machine{}
		c.Decode(t, "host", m)
		return &Controller{Node: "n1", Firewall: m, Mesh: m, Disconnected: func() bool { return m.Disconnected }, silentSince: controltest.Start,
			Overlaps:  func() ([]v1.Overlap, bool) { return m.Overlaps, true },
			HeldPorts: func() ([]v1.Blockage, bool) { return m.Held, m.Held != nil }}
	})
}
