package network

import (
	"context"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// blockedMachine is a host as a case describes it.
type blockedMachine struct {
	Drops        []v1.Blockage `json:"drops"`
	Overlaps     []v1.Overlap  `json:"overlaps"`
	Held         []v1.Blockage `json:"held"` // nil: not known yet
	Heard        []string      `json:"heard"`
	Silent       []string      `json:"silent"` // since the start
	Disconnected bool          `json:"disconnected"`
	Forwarded    int           `json:"forwarded"` // a port

	lostPorts []v1.Blockage
	obeying   map[string][]v1.PortRange
}

// Blocked implements host.Firewall.
func (m *blockedMachine) Blocked(host.Needs) ([]v1.Blockage, error) {
	return slices.Concat(m.Drops, m.lostPorts), nil
}

// Bypass implements host.PortWatcher.
func (m *blockedMachine) Bypass() host.Bypass { return host.BypassEarlier }

// Firewalled implements host.PortWatcher for a firewall that admits nothing.
func (m *blockedMachine) Firewalled() (all []v1.Blockage) {
	for _, service := range meta.SortedKeys(m.obeying) {
		all = append(all, v1.Blockage{Traffic: v1.TrafficPort, Service: service, Message: v1.DescribePorts(m.obeying[service])})
	}
	return all
}

// SetPublished implements host.PortWatcher.
func (m *blockedMachine) SetPublished(p host.Published) {
	m.lostPorts, m.obeying = nil, p.Obeying
	for service, ports := range p.All {
		if ports[0].HostPort == m.Forwarded {
			b := v1.Blockage{Traffic: v1.TrafficPort, Service: service, Message: "the port is forwarded"}
			m.lostPorts = append(m.lostPorts, b)
		}
	}
}

// SetMesh implements host.Mesh.
func (m *blockedMachine) SetMesh(context.Context, host.MeshConfig) error { return nil }

// Mesh implements host.Mesh.
func (m *blockedMachine) Mesh() (s host.MeshState) {
	for _, name := range slices.Concat(m.Heard, m.Silent) {
		s.Peers = append(s.Peers, host.PeerState{Name: name, Handshake: time.Unix(1, 0), Silent: slices.Contains(m.Silent, name)})
	}
	return s
}

func TestBlockages(t *testing.T) {
	controltest.RunDir(t, "testdata/blockages", func(t *testing.T, c *controltest.Case) control.Controller {
		m := &blockedMachine{}
		c.Decode(t, "host", m)
		return &Blockages{Node: "n1", Firewall: m, Mesh: m, Disconnected: func() bool { return m.Disconnected }, silentSince: controltest.Start,
			Overlaps:  func() ([]v1.Overlap, bool) { return m.Overlaps, true },
			HeldPorts: func() ([]v1.Blockage, bool) { return m.Held, m.Held != nil }}
	})
}
