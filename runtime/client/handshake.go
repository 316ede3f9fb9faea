package client

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"warren.io/warren/runtime/internal/dial"
)

// recordingTLS keeps the result of the last handshake, because gRPC passes only its text on to calls.
type recordingTLS struct {
	credentials.TransportCredentials
	result *atomic.Pointer[error]
}

// ClientHandshake implements credentials.TransportCredentials.
func (r recordingTLS) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	r.result.Store(&err)
	return conn, info, err
}

// Clone implements credentials.TransportCredentials.
func (r recordingTLS) Clone() credentials.TransportCredentials {
	return recordingTLS{r.TransportCredentials.Clone(), r.result}
}

// whyDistrusted says why the last attempt to connect rejected the server, or returns "" if it did not.
func (c *Conn) whyDistrusted() string {
	result := c.handshakeResult.Load()
	if result == nil || c.dialError.Load() != nil {
		return ""
	}
	switch {
	case errors.Is(*result, dial.ErrWrongCluster):
		return "it belongs to a different cluster than the token or the keys"
	case errors.Is(*result, dial.ErrNotManager):
		return "it is not a manager"
	}
	return ""
}
