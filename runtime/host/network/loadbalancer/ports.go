package loadbalancer

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// ReasonPortInUse is the reason of an event: a service cannot use a port of this machine.
const ReasonPortInUse = "PortInUse"

// recheckInterval is how often to check whether a program has released a port, since nothing reports that.
const recheckInterval = 30 * time.Second

// maxPortEvents limits the events of one change, since a program may have a whole range of ports.
const maxPortEvents = 64

// skipOccupied removes published ports from want on which programs of this machine listen: redirecting their connections could cut off the managers,
// or an administrator. Ports that are redirected already, as in old, are not checked.
func (b *Balancer) skipOccupied(want, old map[frontend]pool) {
	spared := map[frontend]bool{}
	var own []netip.Addr
	var fresh []uint16
	for f := range want {
		if _, led := old[f]; led || b.networks.Services.Contains(netip.AddrFrom4(f.address)) {
			continue
		}
		if own == nil {
			own = ownAddresses(b.networks.Subnet)
		}
		if !f.inUse(own) && !f.conflictsWithDNS(want[f], b.networks.Subnet) {
			continue
		}
		delete(want, f)
		if spared[f] = true; !b.occupied[f] {
			fresh = append(fresh, f.port)
		}
	}
	slices.Sort(fresh)
	for i := 0; b.OnEvent != nil && i < min(len(fresh), maxPortEvents); i++ {
		b.OnEvent(host.Event{Warning: true, Reason: ReasonPortInUse, Message: fmt.Sprintf(
			"another program on this machine listens on port %d, which a service publishes: on this node the program keeps the port", fresh[i])})
	}
	if b.occupied = spared; b.recheck != nil {
		b.recheck.Stop()
	}
	if len(spared) > 0 && b.Resync != nil {
		b.recheck = time.AfterFunc(recheckInterval, b.Resync)
	}
}

// conflictsWithDNS reports whether a published port would take queries from the node's DNS server, which binds no
// socket to its port, or give it those for a task with the host's network.
func (f frontend) conflictsWithDNS(w pool, subnet netip.Prefix) bool {
	const dns = 53
	if f.port != dns {
		return false
	}
	address, bridge := netip.AddrFrom4(f.address), subnet.Addr().Next()
	takes := address == bridge || address.String() == host.LoopbackDNS
	return takes || slices.Contains(w.backends, backend{bridge.As4(), dns})
}

// ownAddresses returns the addresses of this machine at which published ports are open.
func ownAddresses(tasks netip.Prefix) []netip.Addr {
	out := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	all, _ := net.InterfaceAddrs() // if it fails, 127.0.0.1 alone finds most
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok {
			if ip, _ := netip.AddrFromSlice(n.IP); ip.Unmap().Is4() && !ip.IsLoopback() && !tasks.Contains(ip.Unmap()) {
				out = append(out, ip.Unmap())
			}
		}
	}
	return out
}

// inUse reports whether a program listens at one of these addresses: then another socket cannot be bound to it. The test does not listen itself.
func (f frontend) inUse(own []netip.Addr) bool {
	if f.address != [4]byte{} {
		own = []netip.Addr{netip.AddrFrom4(f.address)}
	}
	return slices.ContainsFunc(own, func(a netip.Addr) bool {
		return errors.Is(f.tryBind(a), unix.EADDRINUSE)
	})
}

func (f frontend) tryBind(at netip.Addr) error {
	kind := unix.SOCK_STREAM
	if f.protocol == unix.IPPROTO_UDP {
		kind = unix.SOCK_DGRAM
	}
	fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if kind == unix.SOCK_STREAM { // ignore connections that were closed a moment ago
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	// The machine may get the address later, as from DHCP, and a program that listens at all addresses then has the port there.
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	return unix.Bind(fd, &unix.SockaddrInet4{Addr: at.As4(), Port: int(f.port)})
}
