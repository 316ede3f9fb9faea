package network

import (
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/lan"
)

var _ host.LAN = (*Network)(nil)

// AttachLAN implements host.LAN.
func (n *Network) AttachLAN(id string, want []v1.LANInterface, changed func()) error {
	defer n.lock(id)()
	c, ok := n.Current()
	if !ok {
		return host.ErrNotReady
	}
	address, err := n.addressOf(id, c.Subnet)
	if err != nil {
		return err
	}
	if options := n.attached.get(id); options.exclusive != lan.IsExclusive(want) {
		options.exclusive = !options.exclusive
		if _, err := n.attach(id, options, c); err != nil {
			return err
		}
	}
	cluster := lan.Cluster{Link: taskLink, Address: address, Gateway: gateway(c.Subnet), Networks: clusterNetworks(c)}
	return n.lan.Set(n.netnsPath(id), cluster, want, changed)
}

// AdoptLAN implements host.LAN.
func (n *Network) AdoptLAN(id string, want []v1.LANInterface, changed func()) error {
	defer n.lock(id)()
	return n.lan.Adopt(n.netnsPath(id), want, changed)
}

// DetachLAN implements host.LAN.
func (n *Network) DetachLAN(id string) error {
	defer n.lock(id)()
	return n.lan.Remove(n.netnsPath(id))
}

// LANState implements host.LAN.
func (n *Network) LANState(id string) host.LANState { return n.lan.State(n.netnsPath(id)) }

// attachments remembers how each task was last attached, so that AttachLAN can repeat that with one option changed.
type attachments struct {
	mu   sync.Mutex
	byID map[string]attachOptions
}

func (a *attachments) get(id string) attachOptions {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byID[id]
}

func (a *attachments) set(id string, options attachOptions) {
	a.mu.Lock()
	defer a.mu.Unlock()
	meta.SetEntry(&a.byID, id, options)
}

func (a *attachments) remove(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byID, id)
}
