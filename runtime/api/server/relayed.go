package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// ServeRelayed is like Serve, for the connections of a relay, to which it adds TLS. It refuses the certificates of
// nodes, so a relay never leads to the store's peers or to what nodes ask of each other.
func (s *Server) ServeRelayed(l net.Listener, c *tls.Config) error {
	verify := c.VerifyConnection
	c = c.Clone()
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if certs := state.PeerCertificates; len(certs) > 0 && access.IsNodeCert(certs[0]) {
			return errors.New("nodes cannot connect through a relay")
		}
		if verify == nil {
			return nil
		}
		return verify(state)
	}
	return s.Serve(withTLS(l, c))
}

// isRelayed reports whether a remote address is that of a connection through a relay.
func isRelayed(from net.Addr) bool { return from.Network() == "relay" }

// isRelayedConn is isRelayed for the context of an HTTP request, whose address is only a text.
func isRelayedConn(ctx context.Context) bool {
	c, ok := ctx.Value(connKey{}).(net.Conn)
	return ok && isRelayed(c.RemoteAddr())
}

// checkLockOut keeps a caller's way through a relay open, unless the caller insists.
func checkLockOut(ctx context.Context, ops []store.Op) error {
	if len(metadata.ValueFromIncomingContext(ctx, rpc.LockOutHeader)) > 0 {
		return nil
	}
	return access.CallerOf(ctx).CheckLockOut(ops)
}
