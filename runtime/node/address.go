package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/runtime/host/netif"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/nodeaddr"
)

// findAddress decides where this node listens and where others reach it: from the command line, or from when it joined.
func (n *node) findAddress() {
	defer func() { n.id.Listen, n.id.Advertise = n.Listen, n.Advertise }()
	id := n.id.Identity()
	if n.Listen == "" {
		n.Listen, n.Advertise, _ = nodeaddr.Parse(id.Listen, id.Advertise)
		n.AdvertiseFlag = id.Advertise
	}
	if n.ListenFlag = cmp.Or(n.ListenFlag, n.Listen); nodeaddr.Fixed(n.ListenFlag).IsValid() {
		n.findLink(id)
		return
	}
	if n.Listen == "" || n.Advertise != "" {
		return
	}
	address, err := nodeaddr.Detect(n.Listen, n.Advertise, id.Managers)
	n.AddressDetected = true
	switch {
	case err == nil:
		n.Advertise = address
	case id.Address != "":
		n.Log.Info("this machine has no address yet; using its last one", "address", id.Address, "cause", err.Error())
		n.Advertise = id.Address
	default:
		n.Log.Info("cannot tell others where this node is", "cause", err.Error())
	}
}

// findLink keeps a node on the link whose address --listen names: if the link has another address now, the node listens there.
func (n *node) findLink(id membership.Identity) {
	own, err := netif.Uplinks()
	if err != nil {
		n.Log.Error(err, "cannot read the addresses of this machine")
	}
	listen, link := nodeaddr.Current(n.ListenFlag, id.Link, own)
	if err := n.id.Update(func(id *membership.Identity) { id.Link = link }); err != nil {
		n.Log.Error(err, "cannot save the link of --listen; a new address will not be noticed after a reboot")
	}
	if n.Listen = cmp.Or(listen, id.Address, n.ListenFlag); n.Listen != n.ListenFlag {
		n.Log.Info("this machine has lost the address of --listen; listening on the new one of the same link", "address", n.Listen, "before", n.ListenFlag, "link", link)
	}
	if n.AdvertiseFlag == "" {
		n.Advertise = n.Listen
	}
}

// addressSettles is the wait after a change of addresses: leases and links come in steps.
const addressSettles = 2 * time.Second

// followAddress restarts the process when others have to reach this machine at another address, or can reach it at last: they are told then.
func (n *node) followAddress(ctx context.Context) {
	fixed := nodeaddr.Fixed(n.ListenFlag).IsValid()
	if !n.AddressDetected && !fixed {
		return
	}
	changed := make(chan struct{}, 1)
	n.Go(func() {
		if err := netif.WatchAddresses(ctx, true, func() { notify(changed) }); err != nil {
			n.Log.Error(err, "cannot watch the addresses of this machine; restart warren when they change")
		}
	})
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		if !delay.Sleep(ctx, addressSettles) {
			return
		}
		id := n.id.Identity()
		address, before := "", n.Advertise
		if fixed {
			own, _ := netif.Uplinks() // without them nothing has changed
			address, _ = nodeaddr.Current(n.ListenFlag, id.Link, own)
			before = n.Listen
		} else {
			address, _ = nodeaddr.Detect(n.Listen, "", id.Managers)
		}
		if address != "" && address != before {
			n.Log.Info("the address of this machine has changed", "address", address, "before", before)
			n.restart(errMoved)
			return
		}
	}
}

// locate sets where this node listens, and where others reach it, in an identity.
func (n *node) locate(id *membership.Identity) {
	id.Listen, id.Advertise, id.Address = n.ListenFlag, n.AdvertiseFlag, ""
	switch {
	case n.AddressDetected:
		id.Address = n.Advertise
	case n.Listen != n.ListenFlag:
		id.Address = n.Listen
	}
}

// addManagers saves the managers of the command line, before those that this worker knew.
func (n *node) addManagers() error {
	return n.id.Update(func(id *membership.Identity) {
		all := slices.Clone(n.Managers)
		for _, m := range id.Managers {
			if !slices.Contains(all, m) {
				all = append(all, m)
			}
		}
		id.Managers = all
	})
}
