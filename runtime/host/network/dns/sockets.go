package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/daemon"
)

// port is the port of DNS.
const port = 53

// Listen opens the sockets of the server, for UDP and TCP, and reads nothing from them: questions wait there until a Server does. It returns
// descriptors and not os.Files because Go would wake this process up for each question that another one answers.
func Listen(ctx context.Context, at netip.Addr) (sockets []int, err error) {
	address := netip.AddrPortFrom(at, port).String()
	packets, err := new(net.ListenConfig).ListenPacket(ctx, "udp4", address)
	if err != nil {
		return nil, explainInUse(err)
	}
	defer packets.Close()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp4", address)
	if err != nil {
		return nil, explainInUse(err)
	}
	defer listener.Close()
	for _, c := range []syscall.Conn{packets.(*net.UDPConn), listener.(*net.TCPListener)} {
		fd, err := daemon.Dup(c)
		if err != nil {
			CloseSockets(sockets)
			return nil, fmt.Errorf("listen on %s: %w", address, err)
		}
		sockets = append(sockets, fd)
	}
	return sockets, nil
}

func explainInUse(err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: another DNS server on this machine listens on all addresses; restrict it to the addresses that it needs", err)
	}
	return err
}

// CloseSockets closes sockets.
func CloseSockets(sockets []int) {
	for _, fd := range sockets {
		_ = unix.Close(fd)
	}
}

// ListenAt reports whether sockets listen at an address.
func ListenAt(sockets []int, want netip.Addr) bool {
	for _, fd := range sockets {
		at, err := unix.Getsockname(fd)
		v4, ok := at.(*unix.SockaddrInet4)
		if err != nil || !ok || netip.AddrFrom4(v4.Addr) != want {
			return false
		}
	}
	return len(sockets) == 2
}

func areSockets(files []int) bool {
	return !slices.ContainsFunc(files, func(fd int) bool {
		_, err := unix.Getsockname(fd)
		return err != nil
	})
}

// NewServer returns a Server with the two sockets that another process has opened.
func NewServer(files []*os.File) (*Server, error) {
	if len(files) != 2 {
		return nil, fmt.Errorf("the DNS server needs two sockets, not %d", len(files))
	}
	packets, err := net.FilePacketConn(files[0])
	if err != nil {
		return nil, fmt.Errorf("take over UDP: %w", err)
	}
	listener, err := net.FileListener(files[1])
	if err != nil {
		return nil, errors.Join(fmt.Errorf("take over TCP: %w", err), packets.Close())
	}
	udp, isUDP := packets.(*net.UDPConn)
	tcp, isTCP := listener.(*net.TCPListener)
	if !isUDP || !isTCP {
		return nil, errors.Join(errors.New("the DNS server needs one socket for UDP and one for TCP"), packets.Close(), listener.Close())
	}
	return &Server{UDP: udp, TCP: tcp}, nil
}
