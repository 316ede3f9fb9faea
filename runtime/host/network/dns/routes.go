package dns

import (
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

// route is a server, and from where it is asked.
type route struct {
	server netip.AddrPort
	netNS  string // of a task, only for a server with an IPv4 address; "" for the machine
	toSelf bool   // the server is the task that has asked
}

func (r route) isFromTask() bool { return r.netNS != "" }

// isOfTask reports whether the task that has asked can decide the answer.
func (r route) isOfTask() bool { return r.isFromTask() || r.toSelf }

func fromMachine(servers []netip.AddrPort) (all []route) {
	for _, server := range servers {
		all = append(all, route{server: server})
	}
	return all
}

// routesOf returns the routes to the servers of a client. One that it reaches by a link of its own, to a LAN or a VPN,
// is asked from there, as under Docker. The machine tries next, since a macvlan link does not reach all that it does.
func routesOf(c client, servers []netip.AddrPort) (all []route) {
	for _, server := range servers {
		if r := (route{server: server, netNS: c.task().NetNS}); r.isFromTask() && server.Addr().Is4() && r.avoids(c.addr) {
			all = append(all, r)
		}
		all = append(all, route{server: server, toSelf: server.Addr() == c.addr})
	}
	return all
}

// avoids reports whether a route exists, and does not begin at a task's address in the cluster.
func (r route) avoids(clusterAddress netip.Addr) bool {
	conn, err := r.dialer().Dial("udp", r.server.String()) // sends nothing
	if err != nil {
		return false
	}
	defer conn.Close()
	source := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	return source != clusterAddress
}

func (r route) dialer() *net.Dialer {
	if !r.isFromTask() {
		return &net.Dialer{}
	}
	// Only the socket is made in the namespace: to dial there would hold a thread for as long as a server is silent.
	return &net.Dialer{Control: func(network, _ string, c syscall.RawConn) error {
		kind := unix.SOCK_DGRAM
		if network == "tcp4" {
			kind = unix.SOCK_STREAM
		}
		var inside int
		err := netif.InNamespace(r.netNS, func() (err error) {
			inside, err = unix.Socket(unix.AF_INET, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			return err
		})
		if err != nil {
			return err
		}
		defer unix.Close(inside)
		if failed := c.Control(func(fd uintptr) { err = unix.Dup3(inside, int(fd), unix.O_CLOEXEC) }); failed != nil {
			return failed
		}
		return err
	}}
}
