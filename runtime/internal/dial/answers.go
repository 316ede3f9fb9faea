package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

const answerTimeout = 2 * time.Second

// Answers reports whether another machine is at a HOST:PORT. Workers have no open port, so a refusal counts, too.
func Answers(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	dialer := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error {
		if isOwn(resolved) {
			return errors.ErrUnsupported
		}
		return nil
	}}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = conn.Close() // nothing was sent
	return true
}

func isOwn(address string) bool {
	at, err := netip.ParseAddrPort(address)
	if err != nil || !at.Addr().IsGlobalUnicast() {
		return true
	}
	own, _ := net.InterfaceAddrs() // without them the user is asked
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(at.Addr().AsSlice())
	})
}
