package network

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"warren.io/warren/runtime/host/network/lan"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/nftables"
	"warren.io/warren/runtime/internal/osfile"
)

// Detach implements host.Network. It removes the link first, because a later Detach would find it through the file. The kernel takes about 30 ms to
// remove a link; other ids do not wait for that.
func (n *Network) Detach(_ context.Context, id string) error {
	if err := checkID(id); err != nil {
		return err
	}
	defer n.lock(id)()
	n.forgetFlows(id) // while the link still tells a later process the address
	err := errors.Join(n.lan.Remove(n.netnsPath(id)), n.removeLink(n.linkName(id)))
	if err == nil {
		err = n.fences.rules.Clear(id)
	}
	if err == nil {
		err = netif.RemoveNamespace(n.netnsPath(id))
	}
	if err != nil {
		return fmt.Errorf("detach %s: %w", id, err)
	}
	n.addresses.release(id)
	n.attached.remove(id)
	return nil
}

// Adopt implements host.Network. The namespace of a running task is not mounted if warren was restarted in another mount namespace, as systemd does for
// a unit with PrivateTmp= and the like.
func (n *Network) Adopt(_ context.Context, id string, pid int) error {
	if err := checkID(id); err != nil {
		return err
	}
	defer n.lock(id)()
	if netif.IsNamespace(n.netnsPath(id)) {
		return nil
	}
	if err := netif.PinNamespace(n.netnsPath(id), pid); err != nil {
		return fmt.Errorf("adopt %s: %w", id, err)
	}
	p, err := readAddress(n.netnsPath(id))
	if err != nil {
		return fmt.Errorf("adopt %s: %w", id, err)
	}
	if p.IsValid() && !n.addresses.adopt(id, p) {
		return fmt.Errorf("adopt %s: another task has its address %s", id, p.Addr())
	}
	return nil
}

// Teardown removes everything that this node's network left on the machine: attachments, bridge, settings of links,
// rules and files.
func (n *Network) Teardown(ctx context.Context) error {
	ids, err := n.List(ctx)
	errs := append(n.detachAll(ctx, ids), err, lan.RemoveVLANs())
	defer n.lock("/configure")()
	n.current.Store(nil)
	errs = append(errs, n.restoreSysctls()) // while the rules still limit forwarding
	errs = append(errs, n.removeIPv6(), n.removeLink(Bridge), nftables.Remove(), n.fences.rules.Remove(), n.removeRouting())
	for _, path := range []string{n.netnsDir(), n.dns.path} {
		errs = append(errs, osfile.Remove(path))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("tear down network: %w", err)
	}
	return nil
}

// detachAll detaches many ids at once, since each waits for the kernel.
func (n *Network) detachAll(ctx context.Context, ids []string) []error {
	errs := make([]error, len(ids))
	slots := make(chan struct{}, 16)
	var all sync.WaitGroup
	for i, id := range ids {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			errs[i] = n.Detach(ctx, id)
		})
	}
	all.Wait()
	return errs
}
