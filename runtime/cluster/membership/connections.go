package membership

import (
	"context"
	"sync"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Connections reach the APIs of other nodes.
type Connections struct {
	*Member
	Nodes   access.Nodes
	Tunnels Tunnels

	mu        sync.Mutex
	byAddress map[string]*client.Store // of managers
}

func newConnections(m *Member) *Connections {
	return &Connections{Member: m, Tunnels: newTunnels(), byAddress: map[string]*client.Store{}}
}

// Dial returns the API of the manager at an address. The connection is shared.
func (c *Connections) Dial(address string) (*client.Store, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if api := c.byAddress[address]; api != nil {
		return api, nil
	}
	as, err := pki.OpenNode(c.KeysDir())
	if err != nil {
		return nil, err
	}
	api, err := client.Dial(address, client.Options{TLS: as.TLS()})
	if err != nil {
		return nil, err
	}
	c.byAddress[address] = api
	return api, nil
}

func (c *Connections) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for address, api := range c.byAddress {
		_ = api.Close()
		delete(c.byAddress, address)
	}
}

// AcceptTunnel implements server.Membership.
func (c *Connections) AcceptTunnel(ctx context.Context, node string, conn *rpc.StreamConn) error {
	api, err := client.NewFromConn("node "+node, conn)
	if err != nil {
		return err
	}
	defer func() { go api.Close() }() // it waits for a reader that ends when this call has returned
	from := access.CallerOf(ctx)
	defer c.Tunnels.add(node, nodes.Machine{ID: from.Machine, Address: hostOf(from.Address)}, api)()
	select {
	case <-conn.Done():
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Tunnel returns the API of a node on a connection that the node has opened, or nil.
func (c *Connections) Tunnel(node string) *client.Store {
	return c.Tunnels.newest(node, c.Nodes.Machine(node))
}

// DialNode returns the API of another node.
func (c *Connections) DialNode(node string) (*client.Store, error) {
	if api := c.Tunnel(node); api != nil {
		return api, nil
	}
	for _, m := range c.KnownMembers() {
		if m.Name == node {
			return c.Dial(addressOf(m))
		}
	}
	return nil, store.Unavailablef("node %s is not connected to %s\ntry: warrenctl why node/%s", node, c.Name, node)
}
