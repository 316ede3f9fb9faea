// Package dialcheck keeps the connections that a node makes for somebody else away from some addresses. It checks what
// is dialed, so neither a DNS name nor a redirect gets around it.
package dialcheck

import (
	"context"
	"net"
	"net/netip"
	"syscall"
)

type key struct{}

// With returns a context whose Dialer connects only to the addresses that check accepts.
func With(ctx context.Context, check func(netip.Addr) error) context.Context {
	return context.WithValue(ctx, key{}, check)
}

// Dialer returns a dialer with the check of ctx, if that has one.
func Dialer(ctx context.Context) *net.Dialer {
	check, ok := ctx.Value(key{}).(func(netip.Addr) error)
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
