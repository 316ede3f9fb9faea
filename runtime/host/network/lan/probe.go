package lan

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

const probeLink = "warren-probe"

// checkUnused returns an error unless an address is free on the network of a link.
func checkUnused(ctx context.Context, parent netlink.Link, address netip.Addr) error {
	own, err := machineAddresses() // no macvlan link reaches its own machine
	if err != nil {
		return err
	}
	if slices.ContainsFunc(own, func(a netlink.Addr) bool { return netif.Prefix(a.IPNet).Addr() == address }) {
		return errors.New("the node itself has it")
	}
	machine, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer machine.Close()
	var rival net.HardwareAddr
	scratchErr := netif.InScratchNamespace(func() { rival, err = probeFromScratch(ctx, machine, parent, address) })
	if err := cmp.Or(scratchErr, err); err != nil {
		return fmt.Errorf("check that it is free: %w", err)
	}
	if rival != nil {
		return fmt.Errorf("the device %s uses it", rival)
	}
	// Silence proves nothing if the cable was pulled meanwhile.
	if parent, err = machine.LinkByIndex(parent.Attrs().Index); err != nil {
		return err
	}
	return checkCarrier(parent)
}

// probeFromScratch asks from a link of its own, in the namespace of the thread. The task's link may have the MAC of a
// predecessor that still runs, whose frames the switch would then send here. The parent does not reach the other
// containers on it.
func probeFromScratch(
	ctx context.Context, machine *netlink.Handle, parent netlink.Link, address netip.Addr,
) (net.HardwareAddr, error) {
	sum := sha256.Sum256(slices.Concat(parent.Attrs().HardwareAddr, address.AsSlice()))
	mac := append(net.HardwareAddr{0x02}, sum[:macLen-1]...) // always the same, since switches may count them
	if err := addMacvlan(machine, parent, "/proc/thread-self/ns/net", probeLink, mac); err != nil {
		return nil, err
	}
	link, err := netlink.LinkByName(probeLink)
	if err != nil {
		return nil, err
	}
	defer func() { _ = netlink.LinkDel(link) }() // or it goes a moment later, with the namespace
	if err := errors.Join(hideOtherAddresses(probeLink), netlink.LinkSetUp(link)); err != nil {
		return nil, err
	}
	conn, err := listenARP(link, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.probe(ctx, func(c claim) bool {
		goesFirst := bytes.Compare(c.from, mac) < 0 // of two that ask at once
		return isUse(c) || goesFirst
	})
}
