package network

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// This file carries the messages of Neighbours in ICMP echo requests through the tunnels. Firewalls pass
// those already for the probes of the mesh, whereas a port would have to be opened on every machine.

const (
	signature     = "warren/tasks "
	headerSize    = 8 // of ICMP
	maxPacketSize = 16 << 10
	sendTimeout   = 100 * time.Millisecond
	retryInterval = time.Minute
	// networksMaxAge is how long the networks of this machine are cached.
	networksMaxAge = time.Minute
)

// EchoConfig is what an Echo works with.
type EchoConfig struct {
	Instance     string // in the names of the tunnels
	Mesh         host.Mesh
	Disconnected func() bool
	// OnChange is called when the reports of other nodes have changed. It must not block.
	OnChange func()
	Log      logr.Logger
}

// Echo implements host.Neighbours. It has no socket or timer until there is a second node.
type Echo struct {
	config   EchoConfig
	hasPeers chan struct{}

	mu         sync.Mutex
	exchange   Neighbours
	conn       *ipv4.PacketConn
	networks   []netip.Prefix
	networksAt time.Time
}

// NewEcho returns an Echo, which works while Run runs.
func NewEcho(c EchoConfig) *Echo {
	t := &Echo{config: c, hasPeers: make(chan struct{}, 1)}
	t.exchange = Neighbours{Send: t.send, OnChange: c.OnChange}
	return t
}

// ExchangeReports implements host.Neighbours.
func (t *Echo) ExchangeReports(own *host.NodeReport, others []host.Neighbour) map[string]host.NodeReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(others) > 0 && len(t.hasPeers) == 0 {
		t.hasPeers <- struct{}{}
	}
	return t.exchange.ExchangeReports(own, others)
}

// Run exchanges messages until ctx ends.
func (t *Echo) Run(ctx context.Context) {
	if !chans.Wait(ctx, t.hasPeers) {
		return
	}
	var ticking sync.WaitGroup
	defer ticking.Wait()
	ticking.Go(func() {
		for delay.Sleep(ctx, NeighboursInterval) {
			t.tick()
		}
	})
	for ctx.Err() == nil {
		if err := t.listen(ctx); ctx.Err() == nil {
			t.config.Log.Error(err, "cannot receive reports from other nodes; retrying")
			delay.Sleep(ctx, retryInterval)
		}
	}
}

func (t *Echo) tick() {
	disconnected := t.config.Disconnected()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exchange.Tick(disconnected, t.pathTo)
}

func (t *Echo) listen(ctx context.Context) error {
	socket, err := (&net.ListenConfig{}).ListenPacket(ctx, "ip4:icmp", "0.0.0.0")
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn := ipv4.NewPacketConn(socket)
	var filter ipv4.ICMPFilter
	filter.SetAll(true)
	filter.Accept(ipv4.ICMPTypeEcho)
	if err := errors.Join(conn.SetICMPFilter(&filter), conn.SetControlMessage(ipv4.FlagInterface, true)); err != nil {
		return err
	}
	t.mu.Lock()
	t.conn = conn
	t.mu.Unlock()
	packet := make([]byte, maxPacketSize)
	for {
		n, arrival, from, err := conn.ReadFrom(packet)
		if err != nil {
			return err
		}
		if n >= headerSize && arrival != nil && packet[0] == byte(ipv4.ICMPTypeEcho) {
			t.receive(from.(*net.IPAddr).IP, arrival.IfIndex, packet[headerSize:n])
		}
	}
}

// receive accepts only what has come through a tunnel, where WireGuard has checked the sender's address.
func (t *Echo) receive(from net.IP, link int, data []byte) {
	message, ok := bytes.CutPrefix(data, []byte(signature))
	if !ok || !netif.IsTunnel(link, t.config.Instance) {
		return
	}
	sender, _ := netip.AddrFromSlice(from)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exchange.Receive(sender.Unmap(), message)
}

func (t *Echo) send(to netip.Addr, message []byte) {
	if t.conn == nil || !netif.RoutesThroughTunnel(to, t.config.Instance) {
		return
	}
	request := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{Data: append([]byte(signature), message...)}}
	packet, err := request.Marshal(nil)
	if err == nil {
		err = t.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	}
	if err == nil {
		_, err = t.conn.WriteTo(packet, nil, &net.IPAddr{IP: to.AsSlice()})
	}
	if err != nil { // the protocol allows for lost messages
		t.config.Log.V(1).Info("cannot send to a node", "address", to.String(), "cause", err.Error())
	}
}

func (t *Echo) pathTo(node string) Path {
	peers := t.config.Mesh.Mesh().Peers
	i := slices.IndexFunc(peers, func(p host.PeerState) bool { return p.Name == node })
	switch {
	case i < 0 || peers[i].Silent:
		return Silent
	case !peers[i].Relayed && t.isLocal(peers[i].Endpoint.Addr()):
		return Local
	}
	return Remote
}

func (t *Echo) isLocal(address netip.Addr) bool {
	if time.Since(t.networksAt) > networksMaxAge {
		t.networks, t.networksAt = netif.LocalNetworks(), time.Now()
	}
	return slices.ContainsFunc(t.networks, func(p netip.Prefix) bool { return p.Contains(address.Unmap()) })
}
