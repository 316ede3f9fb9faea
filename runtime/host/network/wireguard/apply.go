package wireguard

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/nftables"
)

// apply makes the machine match what is wanted. The caller holds mu.
func (m *Mesh) apply(ctx context.Context) error {
	if len(m.want.Peers) == 0 { // a single node needs no devices
		clear(m.peers)
		m.up = false
		m.usage.close()
		return Remove(ctx, m.config.RunDir, m.config.Instance)
	}
	reserved, joined, err := readReserved(m.devices.links, m.want.Address)
	if err != nil {
		return err
	}
	m.reserved = reserved
	if err := reserved.check(netip.PrefixFrom(m.want.Address, 32), "the mesh address of this node"); err != nil && !joined {
		m.up = false
		return err
	}
	if err := m.devices.ensure(ctx, m.want.Address, m.mtu); err != nil {
		return err
	}
	if err := m.updatePeers(time.Now()); err != nil {
		return err
	}
	for which := range 2 {
		if err := m.configure(which); err != nil {
			return fmt.Errorf("device %s: %w", m.devices.name(which), err)
		}
	}
	if err := m.devices.setRoutes(m.topology, m.mtu); err != nil {
		return err
	}
	if err := (nftables.Tunnels{m.devices.name(direct), m.devices.name(relay)}).Apply(); err != nil {
		return err
	}
	if m.prober == nil {
		var err error
		if m.prober, err = newProber(m.handleReply, m.handleProbe); err != nil {
			return err
		}
	}
	if err := m.watchUsage(); err != nil {
		return err
	}
	m.up = true
	m.watchDaemon()
	return reserved.checkMesh(m.want) // the rest of the mesh works
}

// updatePeers updates the peers to those that are wanted.
func (m *Mesh) updatePeers(now time.Time) error {
	wanted := map[string]bool{}
	var relayed map[netip.Prefix]bool
	var have *wgtypes.Device
	for _, w := range m.want.Peers {
		key, err := wgtypes.ParseKey(w.PublicKey)
		if err != nil { // the other nodes are connected all the same
			if m.invalidKeys[w.Name] != w.PublicKey {
				m.invalidKeys[w.Name] = w.PublicKey
				m.config.Log.Info("cannot reach a node: its key is invalid", "node", w.Name, "cause", err.Error())
			}
			continue
		}
		wanted[w.Name] = true
		p := m.peers[w.Name]
		if p == nil || p.want.Subnet != w.Subnet {
			if have == nil {
				relayed = m.devices.relayedSubnets()
				if have, err = m.devices.get(direct); err != nil {
					return err
				}
			}
			p = &peer{key: key, relayed: relayed[w.Subnet]}
			if old, alive := previousKey(have.Peers, w.Subnet.String()); alive && old != key {
				p.key, p.nextKey, p.nextKeyAt, p.confirmedAt = old, key, now, now
			}
			p.paths[direct].expectReply(now)
			m.peers[w.Name] = p
		} else if p.key != key && p.nextKey != key {
			p.addNextKey(key, now)
		}
		if !slices.Equal(p.want.Endpoints, w.Endpoints) {
			p.resetTries()
			p.testDirect(now)
		}
		p.want, p.essential = w, m.want.Relay == "" || m.want.Relay == w.Name
		m.updatePreference(p)
		m.updateIdle(p, now)
	}
	maps.DeleteFunc(m.peers, func(name string, _ *peer) bool { return !wanted[name] })
	return nil
}

// watchDaemon recreates the devices when the process that holds them exits.
func (m *Mesh) watchDaemon() {
	if m.waiting || m.ctx.Err() != nil {
		return
	}
	m.waiting = true
	m.work.Go(func() {
		err := daemon.Wait(m.ctx, m.config.RunDir, ProcessName)
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.waiting = false; err == nil {
			m.wake.send()
		}
	})
}
