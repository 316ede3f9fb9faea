// Package network is a node's part in the network of its machine: it finds the node's address, and notices when that changes.
package network

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// ErrMoved ends this process so that another one replaces it. Existing connections no longer reach this machine.
var ErrMoved = fmt.Errorf("%w", membership.ErrRestart)

// Address is where a node listens, and where other machines reach it.
type Address struct {
	Env membership.Env
	// OnEvent is told of a new address. It must not wait.
	OnEvent func(host.Event)
	// These begin as those of node.Config. Find completes them, before the parts that use them start.
	ListenFlag, AdvertiseFlag string
	Listen, Advertise         string
	Detected                  bool

	carrier *netif.Carrier
	changed chan struct{} // wakes Follow
	// isOnlyManager is set until a node that has detected its address learns of another manager.
	isOnlyManager atomic.Bool
}

// Find decides where this node listens and where others reach it: from the command line, or from when it joined.
func (a *Address) Find() {
	defer func() { a.Env.Listen, a.Env.Advertise, a.carrier = a.Listen, a.Advertise, a.newCarrier() }()
	a.changed = make(chan struct{}, 1)
	id := a.Env.Identity()
	if a.Listen == "" {
		a.Listen, a.Advertise, _ = netif.ParseNodeAddress(id.Listen, id.Advertise)
		a.AdvertiseFlag = id.Advertise
	}
	if a.ListenFlag = cmp.Or(a.ListenFlag, a.Listen); netif.FixedNodeAddress(a.ListenFlag).IsValid() {
		a.findLink(id)
		return
	}
	if a.Listen == "" || a.Advertise != "" {
		return
	}
	a.Detected = true
	a.isOnlyManager.Store(len(id.Managers) == 0)
	a.findDetected(id)
}

// findDetected chooses the address of a node that listens on all of them.
func (a *Address) findDetected(id membership.Identity) {
	found, err := a.detect(id)
	switch {
	case err != nil && id.Address != "":
		a.Env.Log.Info("this machine has no address yet; using its last one", "address", id.Address, "cause", err.Error())
		a.Advertise = id.Address
		return
	case err != nil:
		a.Env.Log.Info("cannot tell others where this node is", "cause", err.Error())
		return
	}
	a.Advertise = found.address
	err = a.Env.Update(func(id *membership.Identity) {
		id.Address, id.Link, id.LinkAddress = found.address, found.home.link, found.home.address
	})
	if err != nil {
		a.Env.Log.Error(err, "cannot save the address of this node; it may choose another link after a restart")
	}
	a.report(id.Address, found)
}

// finding is a HOST:PORT of a node, the link that has it, and where the node belongs.
type finding struct {
	address, link string
	home          home
}

// detect returns where a node that listens on all addresses is now.
func (a *Address) detect(id membership.Identity) (finding, error) {
	links, err := netif.MachineLinks()
	if err != nil {
		return finding{}, err
	}
	detected, err := netif.DetectNodeAddress(a.Listen, "", id.Managers)
	m := machine{links: links, detected: netif.FixedNodeAddress(detected), sourceFor: sourceFor}
	last := home{id.Link, cmp.Or(id.LinkAddress, netif.FixedNodeAddress(id.Address), netif.FixedNodeAddress(id.Listen))}
	// The identity gets the flag when this node joins a cluster, or another node joins this one.
	address, next := m.choose(last, id.Listen == "")
	if !address.IsValid() {
		return finding{}, cmp.Or(err, fmt.Errorf("%s has no address", id.Link))
	}
	_, port, err := net.SplitHostPort(a.Listen)
	return finding{net.JoinHostPort(address.String(), port), m.linkOf(address), next}, err
}

// report records an event if the node was at another address before.
func (a *Address) report(before string, now finding) {
	was, is := netif.HostOfNodeAddress(before), netif.HostOfNodeAddress(now.address)
	if was == "" || was == is {
		return
	}
	if now.link != "" {
		is += " on " + now.link
	}
	e := host.Event{Reason: "AddressChanged", Message: fmt.Sprintf("the node's address is %s; it was %s", is, was)}
	if now.link != now.home.link {
		e.Warning, e.Reason = true, "LinkChanged"
		e.Message += fmt.Sprintf(", and returns to %s when that has an address again", now.home.link)
	}
	a.OnEvent(e)
}

// findLink keeps a node on the link whose address --listen names: if the link has another address now, the node listens there.
func (a *Address) findLink(id membership.Identity) {
	own, err := netif.Uplinks()
	if err != nil {
		a.Env.Log.Error(err, "cannot read the addresses of this machine")
	}
	before := cmp.Or(id.Address, a.ListenFlag)
	if id.LinkAddress.IsValid() { // the node has listened on all addresses so far, and the flag may mean another link
		id.Address, id.Link = "", ""
	}
	listen, link := netif.CurrentNodeAddress(a.ListenFlag, id.Link, own)
	moved := ""
	if a.Listen = cmp.Or(listen, id.Address, a.ListenFlag); a.Listen != a.ListenFlag {
		moved = a.Listen
		a.Env.Log.Info("this machine has lost the address of --listen; listening on the new one of the same link", "address", a.Listen, "before", a.ListenFlag, "link", link)
	}
	if err := a.Env.Update(func(id *membership.Identity) { id.Address, id.Link, id.LinkAddress = moved, link, netip.Addr{} }); err != nil {
		a.Env.Log.Error(err, "cannot save the link of --listen; a new address will not be noticed after a reboot")
	}
	if a.AdvertiseFlag == "" {
		a.Advertise = a.Listen
		a.report(before, finding{a.Listen, link, home{link: link}})
	}
}

// addressSettles is the wait after a change of addresses: leases and links come in steps.
const addressSettles = 2 * time.Second

// Follow restarts the process when others have to reach this machine at another address, or can reach it at last: they are told then.
func (a *Address) Follow(ctx context.Context) {
	fixed := netif.FixedNodeAddress(a.ListenFlag).IsValid()
	if !a.Detected && !fixed {
		return
	}
	a.Env.Go(func() {
		if err := netif.WatchAddresses(ctx, true, func() { chans.Notify(a.changed) }); err != nil {
			a.Env.Log.Error(err, "cannot watch the addresses of this machine; restart warren when they change")
		}
	})
	for chans.Wait(ctx, a.changed) {
		if !delay.Sleep(ctx, addressSettles) {
			return
		}
		id := a.Env.Identity()
		address, before := "", a.Advertise
		if fixed {
			own, _ := netif.Uplinks() // without them nothing has changed
			address, _ = netif.CurrentNodeAddress(a.ListenFlag, id.Link, own)
			before = a.Listen
		} else {
			found, _ := a.detect(id) // without an address the node stays where it was
			address = found.address
		}
		if address != "" && address != before {
			a.Env.Log.Info("the address of this machine has changed", "address", address, "before", before)
			a.Env.Restart(ErrMoved)
			return
		}
	}
}

// Locate sets where this node listens, and where others reach it, in an identity.
func (a *Address) Locate(id *membership.Identity) {
	id.Listen, id.Advertise, id.Address = a.ListenFlag, a.AdvertiseFlag, ""
	switch {
	case a.Detected:
		id.Address = a.Advertise
	case a.Listen != a.ListenFlag:
		id.Address = a.Listen
	}
	if len(id.Managers) > 0 && a.isOnlyManager.Swap(false) {
		a.takeLinkTo(id)
	}
}

// takeLinkTo gives the first manager the link that leads to the second. They may share a network without the default route.
func (a *Address) takeLinkTo(id *membership.Identity) {
	links, _ := netif.MachineLinks() // without them the node keeps its link
	m := machine{links: links, sourceFor: sourceFor}
	if own := m.routedFrom(netif.FixedNodeAddress(id.Managers[0])); own.IsValid() {
		id.Link, id.LinkAddress = m.linkOf(own), own
		chans.Notify(a.changed)
	}
}

// newCarrier returns the carrier of the address that Find has chosen.
func (a *Address) newCarrier() *netif.Carrier {
	if own := netif.FixedNodeAddress(a.Listen); own.IsValid() {
		return netif.NewCarrier(own, a.Env.Identity().Link)
	}
	own, _ := netip.ParseAddr(netif.HostOfNodeAddress(a.Advertise)) // a name is on no link
	if id := a.Env.Identity(); a.Detected && own == id.LinkAddress {
		return netif.NewCarrier(own, id.Link)
	}
	return netif.NewCarrier(own, "")
}

// FollowCarrier keeps track of the link that has this manager's address.
func (a *Address) FollowCarrier(ctx context.Context) {
	if err := netif.WatchAddresses(ctx, false, a.carrier.Update); err != nil {
		a.Env.Log.Error(err, "cannot watch which link has the address of this node")
	}
}

// IsOffline reports whether this machine has no network at all.
func (a *Address) IsOffline() bool { return a.carrier.IsUnplugged() }

// IsLinkLost reports whether the link of this node's address has no carrier.
func (a *Address) IsLinkLost() bool { return a.carrier.IsLost() }
