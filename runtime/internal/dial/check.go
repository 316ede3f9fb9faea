package dial

import (
	"context"
	"net"
	"net/netip"
	"syscall"
)

// This file keeps the connections that a node makes for somebody else away from some addresses. It checks what
// is dialed, so neither a DNS name nor a redirect gets around it.

type checkKey struct{}

// WithCheck returns a context in which Checked connects only to the addresses that check accepts.
func WithCheck(ctx context.Context, check func(netip.Addr) error) context.Context {
	return context.WithValue(ctx, checkKey{}, check)
}

// Checked returns a dialer with the check of ctx, if that has one.
func Checked(ctx context.Context) *net.Dialer {
	check, ok := ctx.Value(checkKey{}).(func(netip.Addr) error)
	if !ok {
		return &net.Dialer{}
	}
	return &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return check(to.Addr())
	}}
}
