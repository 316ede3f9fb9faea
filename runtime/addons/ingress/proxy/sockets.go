package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/machine/proc"
)

// sockets are listening sockets. They are descriptors and not net.Listeners, because Go would wake warren up for each connection.
type sockets map[endpoint]int

func (s sockets) close() {
	s.keepOnly(nil)
}

// keepOnly closes all others than those of want.
func (s sockets) keepOnly(want map[endpoint]bool) {
	for at, fd := range s {
		if !want[at] {
			_ = unix.Close(fd)
			delete(s, at)
		}
	}
}

// areAt reports whether all sockets listen at an address, or at all addresses if that is not valid.
func (s sockets) areAt(address netip.Addr) bool {
	for _, fd := range s {
		var bound netip.Addr
		switch name, _ := unix.Getsockname(fd); name := name.(type) {
		case *unix.SockaddrInet4:
			bound = netip.AddrFrom4(name.Addr)
		case *unix.SockaddrInet6:
			bound = netip.AddrFrom16(name.Addr)
		}
		if bound.IsUnspecified() {
			bound = netip.Addr{}
		}
		if bound != address.Unmap().WithZone("") {
			return false
		}
	}
	return true
}

// open listens at a port of an address, or of all addresses if that is not valid.
func (s sockets) open(ctx context.Context, address netip.Addr, at endpoint) error {
	var c net.ListenConfig
	c.SetMultipathTCP(false) // less of the kernel for strangers to reach
	host := ""
	if address.IsValid() {
		host = address.String()
	}
	l, err := c.Listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(at.Port)))
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("port %d is in use by %s", at.Port, proc.DescribeListenersAt("tcp", address, at.Port))
	}
	if err != nil {
		return err
	}
	defer l.Close()
	fd, err := daemon.Dup(l.(*net.TCPListener))
	if err != nil {
		return fmt.Errorf("listen on port %d: %w", at.Port, err)
	}
	s[at] = fd
	return nil
}

// listeners turns the sockets into listeners, and leaves s empty.
func (s sockets) listeners() (map[endpoint]*net.TCPListener, error) {
	out := map[endpoint]*net.TCPListener{}
	var errs []error
	for at, fd := range s {
		f := os.NewFile(uintptr(fd), "listener")
		l, err := net.FileListener(f)
		_ = f.Close()
		if tcp, ok := l.(*net.TCPListener); ok {
			out[at] = tcp
		} else {
			errs = append(errs, errors.Join(fmt.Errorf("cannot take over port %d", at.Port), err))
		}
	}
	clear(s)
	return out, errors.Join(errs...)
}
