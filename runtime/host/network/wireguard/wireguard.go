// Package wireguard connects the nodes by encrypted tunnels.
//
// Each node has two WireGuard devices. Every other node is a peer of the direct device. The relay device has one peer: the relay, through which
// all nodes are reached that cannot be reached directly. On the relay itself all other nodes are peers of it. The kernel's routing table selects
// the device for the packets to each node; packets are accepted from either device, so each end chooses its path independently. At the start this
// package reads back its state from the kernel and leaves existing tunnels alone: they work while warren does not run.
package wireguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
)

var _ host.Mesh = (*Mesh)(nil)

// DefaultPort is the UDP port of the direct device. The relay device uses the next one.
const DefaultPort = 7072

// Config configures a node's part of the mesh.
type Config struct {
	DataDir   string // the key is in DataDir/keys/mesh.key
	RunDir    string
	Instance  string           // distinguishes this node's devices from those of another node
	Port      int              // UDP; 0 means DefaultPort
	Endpoints []netip.AddrPort // where others can reach this node, as set by the operator
	KeyAge    time.Duration    // a key is replaced at this age; 0 means never
	OnChange  func()           // called when Mesh returns something that others should know
	OnEvent   func(host.Event) // may be nil
	Log       logr.Logger
	// Disconnected reports whether the node has lost its managers, one of which is the relay. It may be nil.
	Disconnected func() bool
	// Preferred are addresses in the networks that tunnels should use if there is a choice, the best first.
	Preferred []netip.Addr
	// Successor means that this machine has replaced another, whose key and address the other nodes may still expect.
	Successor bool
	// OnStranger gets the address of a machine that may be the successor of a manager. It may be nil, and must not block.
	OnStranger func(netip.Addr)
}

// Mesh is this node's end of all tunnels. It is safe for concurrent use.
type Mesh struct {
	config    Config
	devices   *devices
	ctx       context.Context
	cancel    context.CancelFunc
	work      sync.WaitGroup
	wake      wakeup // for run
	state     atomic.Pointer[host.MeshState]
	lastError atomic.Pointer[error] // of the last SetMesh

	mu sync.Mutex
	topology
	rotation     rotation
	counters     counters
	prober       *prober
	invalidKeys  map[string]string // by node name
	mtu          int               // of the devices
	up           bool              // the devices exist
	waiting      bool              // for the daemon to exit
	usage        usage
	handshakes   map[handshake]time.Time // that others have begun, and when
	probedAllAt  time.Time               // because of a handshake from an unknown address
	tryTime      time.Duration           // spent on tries in this look
	disconnected bool                    // at the last look
	relayAt      netip.Addr              // where the direct device last found the relay
}

// topology is what the configuration of the devices follows from.
type topology struct {
	want    *host.MeshConfig // nil until SetMesh is called
	peers   map[string]*peer // by name
	uplinks []uplink

	relayLost bool      // it is silent, or there is none
	lastTurn  time.Time // of a silent peer

	reserved reservedAddresses
}

// Open reads the node's key, or creates it, and finds out where others can reach the node. Tunnels are created once there are other nodes.
func Open(c Config) (*Mesh, error) {
	c.Port = cmp.Or(c.Port, DefaultPort)
	if c.OnChange == nil {
		c.OnChange = func() {}
	}
	if c.Disconnected == nil {
		c.Disconnected = func() bool { return false }
	}
	if err := daemon.KillOrphans(context.Background(), c.RunDir, ProcessName); err != nil {
		return nil, fmt.Errorf("open mesh: %w", err)
	}
	m := &Mesh{config: c, wake: make(wakeup, 1), topology: topology{peers: map[string]*peer{}}, invalidKeys: map[string]string{},
		handshakes: map[handshake]time.Time{}}
	var err error
	if m.rotation.keys, err = openKeys(filepath.Join(c.DataDir, keyFile)); err != nil {
		return nil, fmt.Errorf("open mesh: %w", err)
	}
	if m.devices, err = openDevices(c.RunDir, c.Instance); err != nil {
		return nil, fmt.Errorf("open mesh: %w", err)
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.readUplinks()
	m.publish()
	m.work.Go(m.run)
	m.work.Go(func() {
		if err := netif.WatchAddresses(m.ctx, false, m.updateAddresses); err != nil {
			c.Log.Error(err, "address changes will not be detected")
		}
	})
	for _, family := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6} {
		m.work.Go(func() {
			if err := readHandshakes(m.ctx, family, uint16(c.Port), m.handleHandshake); err != nil && m.ctx.Err() == nil {
				c.Log.Error(err, "a node that restarts with a wrong clock may be locked out for some minutes")
			}
		})
	}
	return m, nil
}

// Close stops the management of the tunnels. The tunnels stay.
func (m *Mesh) Close() {
	m.cancel()
	m.work.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.prober != nil {
		m.prober.close()
	}
	m.usage.close()
	m.devices.close()
}

// SetMesh implements host.Mesh.
func (m *Mesh) SetMesh(ctx context.Context, want host.MeshConfig) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !want.Address.IsValid() || !want.Subnet.IsValid() || !want.Network.Contains(want.Address) {
		return fmt.Errorf("mesh: address %s and subnet %s are not in network %s", want.Address, want.Subnet, want.Network)
	}
	want.Peers = slices.Clone(want.Peers)
	old, mtu := m.want, m.mtu
	m.want = &want
	if m.readUplinks(); old != nil && (old.Relay != want.Relay || mtu != m.mtu) {
		for _, p := range m.peers {
			p.pmtus = [2]pmtu{} // another path may have a smaller MTU
		}
	}
	if old != nil && old.Relay != want.Relay {
		m.forgetRelay()
		m.retrySilent()
	}
	err := m.apply(ctx)
	m.publish()
	m.wake.send()
	if err != nil {
		err = fmt.Errorf("mesh: %w", err)
	}
	before := m.Health()
	m.lastError.Store(&err)
	switch { // only changes are events
	case m.config.OnEvent == nil:
	case err != nil && (before == nil || before.Error() != err.Error()):
		m.config.OnEvent(host.Event{Warning: true, Reason: host.ReasonMeshFailed, Message: "its tasks cannot reach other nodes: " + err.Error()})
	case err == nil && before != nil:
		m.config.OnEvent(host.Event{Reason: host.ReasonMeshJoined, Message: "its tasks can reach other nodes again"})
	}
	return err
}

// Health returns the error of the last SetMesh.
func (m *Mesh) Health() error {
	if err := m.lastError.Load(); err != nil {
		return *err
	}
	return nil
}

// Mesh implements host.Mesh.
func (m *Mesh) Mesh() host.MeshState { return *m.state.Load() }

// publish updates what Mesh returns.
func (m *Mesh) publish() {
	s := host.MeshState{PublicKey: m.rotation.keys.announced().PublicKey().String(), Endpoints: m.ownEndpoints(), MTU: m.mtu,
		Received: m.counters.total.received, Sent: m.counters.total.sent}
	for _, p := range m.peers {
		s.Peers = append(s.Peers, p.state(m.want.Relay))
	}
	slices.SortFunc(s.Peers, func(a, b host.PeerState) int { return strings.Compare(a.Name, b.Name) })
	old := m.state.Swap(&s)
	if old != nil && changedForOthers(*old, s) {
		m.config.OnChange()
	}
}

// changedForOthers reports whether two states differ in more than counters and times.
func changedForOthers(a, b host.MeshState) bool {
	same := func(a, b host.PeerState) bool {
		return a.Name == b.Name && a.Endpoint == b.Endpoint && a.Silent == b.Silent && a.Relayed == b.Relayed
	}
	return a.PublicKey != b.PublicKey || a.MTU != b.MTU || !slices.Equal(a.Endpoints, b.Endpoints) || !slices.EqualFunc(a.Peers, b.Peers, same)
}

// wakeup wakes a goroutine up. Calls of send that come before it wakes up count as one.
type wakeup chan struct{}

func (w wakeup) send() { chans.Notify(w) }

// updateAddresses contacts all peers after this machine has got another address: they answer to where the packets come from.
func (m *Mesh) updateAddresses() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readUplinks()
	old := m.Mesh().Endpoints
	m.publish()
	if !m.up || slices.Equal(old, m.Mesh().Endpoints) {
		return
	}
	now := time.Now()
	for _, p := range m.peers {
		p.resetTries()
		p.testDirect(now)
		p.paths[relay].expectReply(now)
	}
	m.wake.send()
}

// Remove removes the devices of a node from the machine, with their routes and rules.
func Remove(ctx context.Context, runDir, instance string) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("remove mesh: netlink: %w", err)
	}
	defer h.Close()
	d := &devices{runDir: runDir, instance: instance, links: h}
	if err := errors.Join(daemon.Stop(ctx, runDir, ProcessName), d.remove()); err != nil {
		return fmt.Errorf("remove mesh: %w", err)
	}
	return nil
}
