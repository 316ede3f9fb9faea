package netif

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
)

// This file finds the address at which a node listens and the one at which other machines reach it.

// ParseNodeAddress checks --listen and --advertise, and returns where a node listens and where others reach it. A wildcard is no address to be reached at.
func ParseNodeAddress(listen, advertise string) (string, string, error) {
	if listen == "" {
		if advertise != "" {
			return "", "", fmt.Errorf("--advertise %s: requires --listen HOST:PORT", advertise)
		}
		return "", "", nil
	}
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return "", "", fmt.Errorf("--listen %q: write HOST:PORT", listen)
	}
	if advertise == "" {
		if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
			advertise = listen
		}
		return listen, advertise, nil
	}
	if HostOfNodeAddress(advertise) == "" {
		return "", "", fmt.Errorf("--advertise %q: write HOST:PORT", advertise)
	}
	return listen, advertise, nil
}

// HostOfNodeAddress returns the host of HOST:PORT, or "".
func HostOfNodeAddress(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// unused is an address that no machine has (RFC 5737): the route to it is the default route.
const unused = "192.0.2.1:9"

// DetectNodeAddress returns the HOST:PORT at which other machines reach this one: advertise, if set; else, where it listens on all addresses, the
// local address of the route to others.
func DetectNodeAddress(listen, advertise string, others []string) (string, error) {
	if listen == "" || advertise != "" {
		return advertise, nil
	}
	_, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", err
	}
	var all error
	for _, other := range append(others, unused) {
		c, err := net.Dial("udp", other) // sends nothing
		if err != nil {
			all = errors.Join(all, err)
			continue
		}
		host := HostOfNodeAddress(c.LocalAddr().String())
		_ = c.Close()
		if ip, err := netip.ParseAddr(host); err == nil && !ip.IsLoopback() && !slices.Contains(Floating(), ip) {
			return net.JoinHostPort(host, port), nil
		}
	}
	if own, err := Uplinks(); err == nil { // a machine without a route may have just one address
		if found := slices.Concat(slices.Collect(maps.Values(own))...); len(found) == 1 {
			return net.JoinHostPort(found[0].String(), port), nil
		}
	}
	return "", fmt.Errorf("--listen %s: cannot detect the address at which other machines reach this one: %w\ntry: --advertise HOST:PORT", listen, all)
}

// FixedNodeAddress returns the address that --listen names, or the zero Addr for a name, a wildcard and loopback.
func FixedNodeAddress(listen string) netip.Addr {
	a, err := netip.ParseAddr(HostOfNodeAddress(listen))
	if err != nil || a.IsUnspecified() || a.IsLoopback() {
		return netip.Addr{}
	}
	return a.Unmap()
}

// CurrentNodeAddress returns where a node listens that was told to listen on one address, and the link with that address: if the machine has lost it,
// the new address of the same link, or "" while that has none. link is where the address was last, if known.
func CurrentNodeAddress(listen, link string, own map[string][]netip.Addr) (address, on string) {
	was := FixedNodeAddress(listen)
	for name, all := range own {
		if slices.Contains(all, was) {
			return listen, name
		}
	}
	for _, a := range own[link] {
		if _, port, err := net.SplitHostPort(listen); err == nil && a.Is4() == was.Is4() {
			return net.JoinHostPort(a.String(), port), link
		}
	}
	return "", link
}

const (
	// maxWait is how long the first start of a cluster waits for an address of this machine.
	maxWait = time.Minute
	// maxWaitIPv4 is how long it waits for an IPv4 address if there is an IPv6 one: the link works then, and a machine asks for the other
	// three times within 12 s (RFC 2131, section 4.1). There may be none.
	maxWaitIPv4 = 15 * time.Second
)

// waitIPv4 returns how long to wait for an IPv4 address on a machine that has these addresses.
func waitIPv4(own map[string][]netip.Addr) time.Duration {
	all := slices.Concat(slices.Collect(maps.Values(own))...)
	switch {
	case len(own) == 0, slices.ContainsFunc(all, netip.Addr.Is4):
		return 0
	case len(all) > 0:
		return maxWaitIPv4
	}
	return maxWait
}

// AwaitNodeAddress waits until this machine has an IPv4 address, within limits. A new cluster chooses its networks for life, and must not choose the one
// that the machine is about to join.
func AwaitNodeAddress(ctx context.Context, log logr.Logger) {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	var ipv6 sync.Once
	look := func() {
		own, err := Uplinks()
		switch wait := waitIPv4(own); {
		case err != nil || wait == 0:
			cancel()
		case wait == maxWaitIPv4:
			ipv6.Do(func() { time.AfterFunc(wait, cancel) })
		}
	}
	if look(); ctx.Err() != nil {
		return
	}
	log.Info("waiting for an IPv4 address, so that the cluster does not choose the network of this machine; or set --task-network and --service-network", "atMost", maxWait.String())
	if err := WatchAddresses(ctx, false, look); err != nil {
		log.Error(err, "cannot wait for an address of this machine")
	}
}
